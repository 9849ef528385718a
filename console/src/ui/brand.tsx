/** Shows Ringkeep's logo and name. */
import logo from './logo.svg';

/** The logo with the name beside it. */
export function Brand() {
  return (
    <div class="brand">
      <img src={logo} alt="" width="26" height="26" />
      Ringkeep
    </div>
  );
}
