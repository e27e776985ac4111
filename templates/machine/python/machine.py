#!/usr/bin/env python3
"""
A keyed state machine: counters that never go below zero. The signers keep the state.

The code must be deterministic: no clock, random numbers, files or network, no variable that
outlives a call, and nothing that depends on the iteration order of a set.
"""

import json
import sys

MAX_VALUE = 2**53 - 1


def check(transaction):
    """Returns why a transaction is invalid, or None. apply gets only valid transactions."""
    try:
        operation = parse(transaction)
        if operation["op"] == "add" and type(operation["counter"]) is str and type(operation["amount"]) is int:
            return None
    except (ValueError, KeyError, TypeError, RecursionError):
        pass
    return 'the payload is not {"op": "add", "counter": NAME, "amount": INTEGER}'


def apply(transaction, values, position):
    """Returns a receipt and the new values. `values` has the declared keys that have a value."""
    operation = parse(transaction)
    counter = operation["counter"]
    key = f"counter:{counter}"
    if key not in transaction["deps"]:
        # Writing an undeclared key fails the transaction, and tells `--deps auto` about the key.
        return {"receipt": {"ok": False, "reason": "a key is missing"}, "writes": {key: None}}
    value = values.get(key, 0) + operation["amount"]
    if not 0 <= value <= MAX_VALUE:
        return {"receipt": {"ok": False, "reason": f"counter {counter} would be {value}"}}
    return {"receipt": {"ok": True, "result": {"counter": counter, "value": value}}, "writes": {key: value}}


def parse(transaction):
    return json.loads(bytes.fromhex(transaction["payload"]).decode())


def main():
    """Answers one call per line, until the signer closes stdin."""
    # Add keysOf(path), query(path, values) or migrate(key, value) here when you need them.
    functions = {"check": check, "apply": apply}
    calls = {**functions, "describe": lambda: {"interface": "keyed", "functions": list(functions)}}
    # Only responses may go to stdout, so print() writes to stderr, which goes to the signer's log.
    responses, sys.stdout = sys.stdout, sys.stderr
    for line in sys.stdin.buffer:
        arguments = json.loads(line)
        number, call = arguments.pop("id"), arguments.pop("call")
        try:
            response = json.dumps({"id": number, "value": calls[call](**arguments)}, allow_nan=False)
        except Exception as error:
            response = json.dumps({"id": number, "error": f"{type(error).__name__}: {error}"})
        print(response, file=responses, flush=True)


if __name__ == "__main__":
    main()
