"""Pure functions that find where etcd treats a transaction differently from the store.

The store runs the steps of a transaction in order, and evaluates a nested comparison when it reaches it. etcd evaluates
all comparisons first, and refuses to write a key twice. The meaning of a log entry must never change (`core.table`), so
the gateway makes up for the difference before a transaction is logged.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence

from quorate.model.store.entries import Delete, Put, Transaction, TransactionStep, is_key_in_range
from quorate.model.store.requests import TransactionDone

OPERATIONS_PER_LIST_MAX = 128  # the default of etcd's --max-txn-ops


def has_too_many_operations(transaction: Transaction, limit: int = OPERATIONS_PER_LIST_MAX) -> bool:
    """Return whether a list exceeds etcd's limit. The longest list of a transaction counts against those nested in it."""
    remaining = limit - max(len(transaction.compare), len(transaction.then), len(transaction.otherwise))
    return remaining < 0 or any(has_too_many_operations(nested, remaining) for nested in _nested(transaction))


def has_duplicate_key(transaction: Transaction) -> bool:
    """Return whether etcd refuses a transaction because a branch puts a key that it also puts or deletes elsewhere.

    etcd makes two exceptions: a nested transaction may delete what an earlier nested one has put, and a range without an
    end never counts.
    """
    for branch in (transaction.then, transaction.otherwise):
        earlier_writes: list[Put | Delete] = []
        for step in sorted(branch, key=lambda step: (Delete, Transaction, Put).index(type(step))):
            writes = list(_writes([step]))
            if _is_any_written(sorted(write.key for write in writes if isinstance(write, Put)), earlier_writes):
                return True
            earlier_writes += (write for write in writes if isinstance(write, Put) or write.end != b"\0")
    return any(map(has_duplicate_key, _nested(transaction)))


def compares_own_write(transaction: Transaction) -> bool:
    """Return whether a nested transaction compares a key that an earlier step may have written.

    The gateway accepts only one level of nesting, so deeper levels are not examined.
    """
    for branch in (transaction.then, transaction.otherwise):
        earlier_writes: list[Put | Delete] = []
        for step in branch:
            compared_keys = sorted(compare.key for compare in step.compare) if isinstance(step, Transaction) else []
            if _is_any_written(compared_keys, earlier_writes):
                return True
            earlier_writes += _writes([step])
    return False


def named_leases(steps: Iterable[TransactionStep]) -> set[int]:
    """Return the IDs of the leases that the steps name in any branch."""
    return {write.lease for write in _writes(steps) if isinstance(write, Put) and write.lease}


def without_writes(transaction: Transaction) -> Transaction:
    """Return a transaction that takes the same branches and changes nothing."""
    then, otherwise = (
        tuple(without_writes(step) for step in branch if isinstance(step, Transaction))
        for branch in (transaction.then, transaction.otherwise)
    )
    return Transaction(transaction.compare, then, otherwise)


def chosen_writes(transaction: Transaction, dry_run: TransactionDone) -> Iterator[Put | Delete]:
    """Yield the writes in the branches that were taken. `dry_run` is the result of `without_writes(transaction)`."""
    nested_results = (result for result in dry_run.steps if isinstance(result, TransactionDone))
    for step in transaction.then if dry_run.succeeded else transaction.otherwise:
        if isinstance(step, Transaction):
            yield from chosen_writes(step, next(nested_results))
        else:
            yield step


def _nested(transaction: Transaction) -> Iterator[Transaction]:
    return (step for step in (*transaction.then, *transaction.otherwise) if isinstance(step, Transaction))


def _writes(steps: Iterable[TransactionStep]) -> Iterator[Put | Delete]:
    for step in steps:
        if isinstance(step, Transaction):
            yield from _writes((*step.then, *step.otherwise))
        else:
            yield step


def _is_any_written(sorted_keys: Sequence[bytes], writes: Iterable[Put | Delete]) -> bool:
    for write in writes if sorted_keys else ():
        index, end = bisect_left(sorted_keys, write.key), write.end if isinstance(write, Delete) else b""
        if index < len(sorted_keys) and is_key_in_range(sorted_keys[index], write.key, end):
            return True
    return False
