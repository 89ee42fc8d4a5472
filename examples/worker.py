"""A worker for the queue "factors", built on kv_client.py."""

import json
import math
import os
import signal
import socket
import threading
import traceback

from kv_client import Client, KVError

QUEUE = "queues/factors/"
NAME = f"{socket.gethostname()}:{os.getpid()}"
CLAIM_MS = 15_000

kv = Client(retry_seconds=math.inf)


def handle(value):
    """Returns the prime factors of a number. A job may run more than once."""
    number, divisor, factors = int(value), 2, []
    while divisor * divisor <= number:
        if number % divisor == 0:
            factors.append(divisor)
            number //= divisor
        else:
            divisor += 1
    return [*factors, number]


def settle(job, action, **fields):
    """Returns the new state of the job, or "lost" if the claim has ended."""
    settlement = {"action": action, "id": job["id"], "claim": job["claim"], **fields}
    return kv.write("POST", "/queue/settle", {"key": QUEUE, "jobs": [settlement]})["jobs"][0]["state"]


def keep_claimed(job, ended):
    while not ended.wait(CLAIM_MS / 3 / 1000):
        if settle(job, "extend", ttlMs=CLAIM_MS) == "lost":
            return


def run(job):
    ended = threading.Event()
    threading.Thread(target=keep_claimed, args=(job, ended), daemon=True).start()
    try:
        return settle(job, "complete", result=json.dumps(handle(job["value"])))
    except Exception as error:
        return settle(job, "fail", error=repr(error), stack=traceback.format_exc())
    except KeyboardInterrupt:
        settle(job, "release")
        raise
    finally:
        ended.set()


def work():
    poll = {"queues": [{"key": QUEUE, "slots": 1, "worker": NAME}]}
    claim = {"key": QUEUE, "limit": 1, "ttlMs": CLAIM_MS, "worker": NAME}
    while True:
        try:
            if kv.call("POST", "/queue/poll", poll, waitMs=2000)["updates"]:
                for job in kv.write("POST", "/queue/claim", claim)["jobs"]:
                    print(f"job {job['id']}: {run(job)}", flush=True)
        except KVError as error:
            # If the claim was applied, it expires, and its job runs again.
            if error.code != "session-expired":
                raise


if __name__ == "__main__":
    # So a deployment gives the running job back, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with kv:
            work()
    except KeyboardInterrupt:
        pass
