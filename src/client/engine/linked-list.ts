/**
 * An ordered set whose links are fields of its members. Adding and removing allocate nothing, whereas a `Set` that
 * every call passes through keeps replacing its table.
 * INVARIANT: a member is in at most one list.
 */
import { assert } from '../../common/errors.ts';

/** The fields that a list uses in its members. They are null in an object that is in no list. */
export interface Linked<T> {
  list: object | null;
  previous: T | null;
  next: T | null;
}

/** A list in the order of insertion. */
export class LinkedList<T extends Linked<T>> {
  first: T | null = null;
  last: T | null = null;
  size = 0;

  has(member: T): boolean {
    return member.list === this;
  }

  /** Appends a member, which must be in no list. */
  add(member: T): void {
    assert(member.list === null, 'a member is in one list at a time');
    member.list = this;
    member.previous = this.last;
    if (this.last === null) this.first = member;
    else this.last.next = member;
    this.last = member;
    this.size += 1;
  }

  /** Removes a member. Returns false if it is not in this list. */
  delete(member: T): boolean {
    if (member.list !== this) return false;
    const { previous, next } = member;
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
    member.list = null;
    member.previous = null;
    member.next = null;
    this.size -= 1;
    return true;
  }

  /** Returns the current members, so that a loop over them may change the list. */
  toArray(): T[] {
    const members = new Array<T>(this.size);
    let at = 0;
    for (let member = this.first; member !== null; member = member.next) members[at++] = member;
    return members;
  }
}
