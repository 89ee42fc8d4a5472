"""A worker for the queue "factors", with nothing but Python's standard library."""

import http.client
import itertools
import json
import os
import signal
import socket
import threading
import time
import traceback
import urllib.error
import urllib.request

ENDPOINTS = os.environ.get("KV_ENDPOINTS", "localhost:8080,localhost:8090,localhost:8100")
NODES = [node if "://" in node else f"http://{node}" for node in ENDPOINTS.split(",")]
QUEUE = "queues/factors/"
NAME = f"{socket.gethostname()}:{os.getpid()}"
CLAIM_MS = 15_000

current = 0  # The node that has answered last.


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


def post(path, body):
    """Asks one node after the other, until one answers. Raises if the request is wrong."""
    global current
    headers = {"Content-Type": "application/json"}
    if "KV_TOKEN" in os.environ:
        headers["Authorization"] = f"Bearer {os.environ['KV_TOKEN']}"
    for at in itertools.count(current):
        url = NODES[at % len(NODES)] + path
        request = urllib.request.Request(url, json.dumps(body).encode(), headers)
        try:
            with urllib.request.urlopen(request, timeout=5) as response:
                current = at
                return json.load(response)
        except (OSError, http.client.HTTPException) as error:
            if isinstance(error, urllib.error.HTTPError) and error.code < 500 and error.code != 429:
                raise RuntimeError(error.read().decode()) from None
            print(f"{url}: {error}", flush=True)
        time.sleep(0.5)


def settle(job, action, **fields):
    """Returns the new state of the job, or "lost" if the claim has ended."""
    settlement = {"action": action, "id": job["id"], "claim": job["claim"], **fields}
    return post("/queue/settle", {"key": QUEUE, "jobs": [settlement]})["jobs"][0]["state"]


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
        if post("/queue/poll?waitMs=2000", poll)["updates"]:
            for job in post("/queue/claim", claim)["jobs"]:
                print(f"job {job['id']}: {run(job)}", flush=True)


if __name__ == "__main__":
    # So a deployment gives the running job back, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        work()
    except KeyboardInterrupt:
        pass
