"""A client for the HTTP API, with nothing but Python's standard library. Copy and adapt it.

    with Client() as kv:
        revision = kv.write("POST", "/increment", {"key": "visits"})["revision"]
        print(kv.call("GET", "/get", key="visits")["value"])
        for event in kv.watch(key="visits", fromRevision=int(revision) + 1):
            print(event["type"], event.get("value"))
"""

import contextlib
import http.client
import itertools
import json
import logging
import os
import time
from urllib.parse import parse_qsl, urlencode, urlsplit

ATTEMPT_SECONDS = 5
NETWORK_ERRORS = (OSError, http.client.HTTPException)


class KVError(Exception):
    """`outcome` is "unknown" if any attempt of a write may have been applied."""

    def __init__(self, problem, was_uncertain):
        super().__init__(f"{problem['code']}: {problem['detail']}")
        self.problem, self.code, self.was_uncertain = problem, problem["code"], was_uncertain
        self.outcome = "unknown" if was_uncertain else problem["outcome"]


class Client:
    """Threads may share a client. A request is retried on all nodes for `retry_seconds`."""

    def __init__(self, endpoints=None, token=None, retry_seconds=30):
        default = os.environ.get("KV_ENDPOINTS", "localhost:8080,localhost:8090,localhost:8100")
        nodes = (endpoints or default).split(",")
        self._nodes = [urlsplit(node if "://" in node else f"http://{node}") for node in nodes]
        self._current = 0  # The node that has answered last.
        self._retry_seconds = retry_seconds
        self._sessions = []  # Idle sessions, each with its next sequence number.
        self._headers = {"Content-Type": "application/json", "Connection": "close"}
        if token := token or os.environ.get("KV_TOKEN"):
            self._headers["Authorization"] = f"Bearer {token}"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._retry_seconds = 0  # A session that stays open expires later.
        while self._sessions:
            with contextlib.suppress(KVError):
                self.call("DELETE", f"/sessions/{self._sessions.pop()[0]}")

    def call(self, method, path, body=None, **query):
        """Sends a read, or a write that is harmless to repeat. Returns the response's JSON."""
        return self._send(method, path, body, query, {})

    def write(self, method, path, body=None, **query):
        """Sends a write that is applied only once, however often it is retried."""
        while True:
            try:
                session, seq = self._sessions.pop()
            except IndexError:
                session, seq = self.call("POST", "/sessions")["clientId"], 0
            is_expired = False
            try:
                # A session has one write at a time, so that write is also its oldest pending one.
                return self._send(method, path, body, query, {"KV-Session": f"{session}/{seq}/{seq}"})
            except KVError as error:
                is_expired = error.code == "session-expired"
                # A new session wouldn't know whether an earlier attempt was applied.
                if not is_expired or error.was_uncertain:
                    raise
            finally:
                if not is_expired:
                    self._sessions.append((session, seq + 1))

    def watch(self, after=None, **query):
        """Yields each change of a `key` or `prefix` once. Pass an event's "id" as `after` to resume."""
        while True:
            # With keep-alives, a silent node runs into the timeout, and a quiet watch doesn't.
            headers = {"Accept": "*/*;q=1;kv-keepalive=1", **({"Last-Event-ID": after} if after else {})}
            stream, fields = self._send("GET", "/watch", None, query, headers), {}
            with stream, contextlib.suppress(*NETWORK_ERRORS):
                for line in stream:
                    if line != b"\n":
                        name, _, value = line.rstrip(b"\n").partition(b": ")
                        fields[name] = value
                        continue
                    # Only the empty line shows that an event is complete.
                    after = fields.get(b"id", b"").decode() or after
                    if fields.get(b"event") in (b"put", b"delete"):
                        yield {**json.loads(fields[b"data"]), "id": after}
                    fields = {}
            self._current += 1
            time.sleep(0.1)

    def _send(self, method, path, body, query, headers):
        """Asks one node after the other, until one gives a final answer."""
        path, _, inline = path.partition("?")
        query = {name: value for name, value in query.items() if value is not None}
        query = {**dict(parse_qsl(inline, keep_blank_values=True, errors="strict")), **query}
        request = (method, f"{path}?{urlencode(query)}", None if body is None else json.dumps(body))
        timeout = ATTEMPT_SECONDS + int(query.get("waitMs", 0)) / 1000
        deadline, was_uncertain = time.monotonic() + self._retry_seconds, False
        for at in itertools.count(self._current):
            answer, problem = self._attempt(self._nodes[at % len(self._nodes)], request, headers, timeout)
            if problem is None:
                self._current = at
                return answer
            if not (problem["retryable"] or problem.get("askAnotherNode")) or time.monotonic() >= deadline:
                raise KVError(problem, was_uncertain)
            logging.getLogger(__name__).warning("retrying %s: %s", path, problem["detail"])
            was_uncertain = was_uncertain or problem["outcome"] == "unknown"
            time.sleep(0.25)

    def _attempt(self, node, request, headers, timeout):
        """Returns the answer and None, or None and a problem document."""
        method, target, body = request
        connect = http.client.HTTPSConnection if node.scheme == "https" else http.client.HTTPConnection
        connection = connect(node.netloc, timeout=timeout)
        failure = {"code": "unavailable", "retryable": True, "outcome": "not-applied"}
        try:
            connection.connect()
            failure["outcome"] = "unknown"
            connection.request(method, node.path.rstrip("/") + target, body, {**self._headers, **headers})
            response = connection.getresponse()
            kind = response.headers.get_content_type()
            if kind == "application/problem+json":
                return None, json.load(response)
            if response.status >= 300:  # A follower's redirect, or a proxy's own error.
                response.close()
                failure["retryable"] = response.status in (307, 429) or response.status >= 500
                failure["outcome"] = "unknown" if response.status >= 500 else "not-applied"
                return None, {**failure, "detail": f"{node.netloc}: status {response.status}"}
            # Sessions and event ids mean something else in another cluster, so stay with this one.
            if cluster := response.headers["KV-Cluster"]:
                self._headers.setdefault("KV-Cluster", cluster)
            return (response if kind == "text/event-stream" else json.load(response)), None
        except NETWORK_ERRORS as error:
            connection.close()
            return None, {**failure, "detail": f"{node.netloc}: {error!r}"}
