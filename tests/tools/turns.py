"""Compares rates on a machine whose speed changes from second to second.

Each side is a server with its load generator. Only one side runs at a time, for a fraction of a
second, so all of them meet the same conditions.
"""

from __future__ import annotations

import signal
import subprocess
import time
from contextlib import ExitStack
from subprocess import PIPE
from typing import NamedTuple

from people_servers import bench_outcomes
from servers import ENVIRONMENT, Broken


class Rhythm(NamedTuple):
    """How long a side runs, and how long nothing runs afterwards."""

    turn_s: float
    rest_s: float


def short_turns(sides: int) -> Rhythm:
    """Suits a few connections.

    A side needs about a millisecond to refill the processor's caches, so turns should be long. But a
    node takes a pause of 200 ms for the client's, and keeps the connection off its reactors.
    """
    return Rhythm(min(0.06, 0.12 / (sides - 1)), 0)


# Suits two sides with many connections. 40 ms after a side has stopped, the kernel sends a delayed
# acknowledgement for each of them, which the other side must not pay for. The connections reach the
# reactors within one turn, and keep them through pauses under 800 ms. Both turns take one second
# together, so a generator gets the same time whenever it starts to measure.
LONG_TURNS = Rhythm(0.45, 0.05)


def rates_in_turns(sides: list[tuple[subprocess.Popen[bytes], list[str]]], rhythm: Rhythm) -> list[float]:
    """Returns the operations per second of running time. No two sides may share a server."""
    running_s = [0.0] * len(sides)
    with ExitStack() as stack:
        pairs = []
        for server, command in sides:
            generator = stack.enter_context(subprocess.Popen(command, stdout=PIPE, stderr=PIPE, env=ENVIRONMENT))
            stack.callback(generator.kill)
            stack.callback(server.send_signal, signal.SIGCONT)
            pairs.append((server, generator))
            send(signal.SIGSTOP, server, generator)
        began = due = time.monotonic()
        while any(generator.poll() is None for _, generator in pairs):
            for at, pair in enumerate(pairs):
                turn_began = time.monotonic()
                send(signal.SIGCONT, *pair)
                due = sleep_until(due + rhythm.turn_s)
                send(signal.SIGSTOP, *pair)
                running_s[at] += time.monotonic() - turn_began
                due = sleep_until(due + rhythm.rest_s)
        whole_s = time.monotonic() - began
        return [rate_of(generator) * whole_s / own_s for (_, generator), own_s in zip(pairs, running_s)]


def sleep_until(due: float) -> float:
    time.sleep(max(0, due - time.monotonic()))
    return due


def send(number: signal.Signals, *processes: subprocess.Popen[bytes]) -> None:
    for process in processes:
        process.send_signal(number)


def rate_of(generator: subprocess.Popen[bytes]) -> float:
    output, errors = generator.communicate()
    if generator.returncode:
        raise Broken(f"{generator.args!r} has status {generator.returncode}: {(output + errors).decode()}")
    return float(bench_outcomes(output.decode())[0]["rate_per_s"])
