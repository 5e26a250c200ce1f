"""Test records and command-line handling shared by the Python clients.

produce ADDR TOPIC CODEC FROM TO ...   for each CODEC FROM TO triple, sends the records numbered FROM to TO-1
consume ADDR TOPIC GROUP               prints records as JSON until standard input is closed
offset  ADDR TOPIC MS                  prints the first offset in partition 0 with a timestamp at or after MS
transact ADDR TOPIC INPUTS             runs the transactions that transactions_test.go describes
"""

import json
import sys
import threading


def numbered(n):
    """Returns the key, value and headers of record n. Must match numberedRecord in client_test.go."""
    key = None if n % 7 == 0 else f"key {n}".encode()
    value = None if n % 11 == 0 and key else f"a value that compresses well, well, well, and has the number {n}".encode()
    return key, value, [("n", str(n).encode()), ("empty", b"")]


def show(partition, offset, key, value, headers):
    def text(b):
        return None if b is None else b.decode()

    print(json.dumps({
        "Partition": partition, "Offset": offset, "Key": text(key), "Value": text(value),
        "Headers": [[name, text(v)] for name, v in headers],
    }))


def until_stdin_ends():
    """Returns an event that is set when standard input is closed."""
    ended = threading.Event()
    threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
    return ended


def main(produce, consume, offset, transact):
    command, addr, topic, *rest = sys.argv[1:]
    if command == "produce":
        for codec, first, end in zip(rest[::3], rest[1::3], rest[2::3]):
            produce(addr, topic, codec, range(int(first), int(end)))
    elif command == "consume":
        consume(addr, topic, rest[0], until_stdin_ends())
    elif command == "transact":
        transact(addr, topic, int(rest[0]))
    else:
        print(offset(addr, topic, int(rest[0])))
