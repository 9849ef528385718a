# The service level objectives, and multi-window, multi-burn-rate alerts for them. See docs/reference/objectives.md.
#
# Each objective (label `slo`) is measured twice (label `process`): at the routers, which see the requests that never
# reach a node, and at the nodes, which see the clients in the mode `direct`. A routed request passes both, so the two
# are never added. The worse one decides.
groups:
  - name: ringkeep-objectives
    rules:
      # The targets. Change them here; the alerts and the dashboard follow.
      - record: ringkeep:slo_target:ratio
        labels: { slo: availability }
        expr: vector(0.999)
      - record: ringkeep:slo_target:ratio
        labels: { slo: latency }
        expr: vector(0.99)

      # Availability. Codes that are listed in neither rule of a process count as neither good nor bad.
      - record: ringkeep:slo_good:rate5m
        labels: { slo: availability }
        expr: |
          sum by (cluster, process) (rate(ringkeep_router_requests_total{operation!~"watch|salt", code="OK"}[5m]))
          or
          sum by (cluster, process) (rate(ringkeep_node_replies_total{result=~"value|receipt|rows"}[5m]))
      # A node uses NOT_LEADER and UNAVAILABLE to send its caller to another replica, also in a healthy cluster. Routers
      # pass on the UNAVAILABLE of a redirected read, so those are subtracted. Rounding can make the sum slightly negative.
      - record: ringkeep:slo_bad:rate5m
        labels: { slo: availability }
        expr: |
          clamp_min(
            sum by (cluster, process) (
              rate(ringkeep_router_requests_total{
                operation!~"watch|salt",
                code=~"NO_QUORUM|DEADLINE_EXCEEDED|ACK_NOT_REACHED|OVERLOADED|DISK_FULL|DAMAGED|WRITE_LOST|NOT_READY|INTERNAL|NOT_LEADER|UNAVAILABLE"
              }[5m])
              or
              -rate(ringkeep_router_redirected_reads_total[5m])
            ),
            0
          )
          or
          sum by (cluster, process) (rate(ringkeep_node_replies_total{
            result=~"NO_QUORUM|DEADLINE_EXCEEDED|ACK_NOT_REACHED|OVERLOADED|DISK_FULL|DAMAGED|WRITE_LOST|NOT_READY|INTERNAL"
          }[5m]))

      # Latency. `le` is the threshold in seconds, and must be a bucket of the histograms.
      - record: ringkeep:slo_good:rate5m
        labels: { slo: latency }
        expr: |
          sum by (cluster, process) (
            rate(ringkeep_router_request_duration_seconds_bucket{operation!~"scan|watch|salt", le="0.1"}[5m])
            or
            rate(ringkeep_node_request_duration_seconds_bucket{operation!~"scan|watch|salt", le="0.1"}[5m])
          )
      # Rounding can make the difference slightly negative.
      - record: ringkeep:slo_bad:rate5m
        labels: { slo: latency }
        expr: |
          clamp_min(
            sum by (cluster, process) (
              rate(ringkeep_router_request_duration_seconds_count{operation!~"scan|watch|salt"}[5m])
              or
              rate(ringkeep_node_request_duration_seconds_count{operation!~"scan|watch|salt"}[5m])
            )
            - on (cluster, process) ringkeep:slo_good:rate5m{slo="latency"},
            0
          )

      - record: ringkeep:slo_requests:rate5m
        expr: ringkeep:slo_good:rate5m + ringkeep:slo_bad:rate5m

      # A burn rate is the share of bad requests, divided by the share that the target allows. Longer windows average
      # the recorded rates, which weights them by traffic and reads few series. Traffic counts as at least one request
      # a second, so that a single failure in an idle cluster pages nobody.
      - record: ringkeep:slo_burn_rate:5m
        expr: |
          max by (cluster, slo) (ringkeep:slo_bad:rate5m / clamp_min(ringkeep:slo_requests:rate5m, 1))
          / on (slo) group_left () (1 - ringkeep:slo_target:ratio)
      - record: ringkeep:slo_burn_rate:30m
        expr: |
          max by (cluster, slo) (
            avg_over_time(ringkeep:slo_bad:rate5m[30m]) / clamp_min(avg_over_time(ringkeep:slo_requests:rate5m[30m]), 1)
          ) / on (slo) group_left () (1 - ringkeep:slo_target:ratio)
      - record: ringkeep:slo_burn_rate:1h
        expr: |
          max by (cluster, slo) (
            avg_over_time(ringkeep:slo_bad:rate5m[1h]) / clamp_min(avg_over_time(ringkeep:slo_requests:rate5m[1h]), 1)
          ) / on (slo) group_left () (1 - ringkeep:slo_target:ratio)
      - record: ringkeep:slo_burn_rate:6h
        expr: |
          max by (cluster, slo) (
            avg_over_time(ringkeep:slo_bad:rate5m[6h]) / clamp_min(avg_over_time(ringkeep:slo_requests:rate5m[6h]), 1)
          ) / on (slo) group_left () (1 - ringkeep:slo_target:ratio)
      - record: ringkeep:slo_burn_rate:3d
        expr: |
          max by (cluster, slo) (
            avg_over_time(ringkeep:slo_bad:rate5m[3d]) / clamp_min(avg_over_time(ringkeep:slo_requests:rate5m[3d]), 1)
          ) / on (slo) group_left () (1 - ringkeep:slo_target:ratio)

      # An objective's error budget is being used quickly: 2 % of the budget of 30 days in an hour, or 5 % in six hours.
      # The short window ends the alert soon after the problem has ended.
      - alert: RingkeepErrorBudgetFastBurn
        expr: |
          (ringkeep:slo_burn_rate:1h > 14.4 and ringkeep:slo_burn_rate:5m > 14.4)
          or
          (ringkeep:slo_burn_rate:6h > 6 and ringkeep:slo_burn_rate:30m > 6)
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} uses its {{ $labels.slo }} budget {{ $value | printf "%.0f" }} times too fast.'
          runbook_url: docs/RUNBOOKS.md#ringkeeperrorbudgetfastburn

      # An objective will be missed at the current rate: 10 % of the budget in three days.
      - alert: RingkeepErrorBudgetSlowBurn
        expr: ringkeep:slo_burn_rate:3d > 1 and ringkeep:slo_burn_rate:6h > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster }} will miss its {{ $labels.slo }} objective at the rate of the last three days."
          runbook_url: docs/RUNBOOKS.md#ringkeeperrorbudgetslowburn
