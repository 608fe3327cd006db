"""Compares rates on a machine whose speed changes from second to second.

Each side is a server with its load generator. Only one side runs at a time, for a few hundredths of
a second, so all of them meet the same conditions.
"""

from __future__ import annotations

import signal
import subprocess
import time
from contextlib import ExitStack
from subprocess import PIPE

from people_servers import bench_outcomes
from servers import ENVIRONMENT, Broken

# A side needs about a millisecond to refill the processor's caches, so turns should be long. But a
# node takes a pause of 200 ms for the client's, and keeps the connection off its reactors.
TURN_MAX_S = 0.06
PAUSE_MAX_S = 0.12


def rates_in_turns(sides: list[tuple[subprocess.Popen[bytes], list[str]]]) -> list[float]:
    """Returns the operations per second of running time. No two sides may share a server."""
    turn_s, running_s = min(TURN_MAX_S, PAUSE_MAX_S / (len(sides) - 1)), [0.0] * len(sides)
    with ExitStack() as stack:
        pairs = []
        for server, command in sides:
            generator = stack.enter_context(subprocess.Popen(command, stdout=PIPE, stderr=PIPE, env=ENVIRONMENT))
            stack.callback(generator.kill)
            stack.callback(server.send_signal, signal.SIGCONT)
            pairs.append((server, generator))
            send(signal.SIGSTOP, server, generator)
        began = time.monotonic()
        while any(generator.poll() is None for _, generator in pairs):
            for at, pair in enumerate(pairs):
                turn_began = time.monotonic()
                send(signal.SIGCONT, *pair)
                time.sleep(turn_s)
                send(signal.SIGSTOP, *pair)
                running_s[at] += time.monotonic() - turn_began
        whole_s = time.monotonic() - began
        return [rate_of(generator) * whole_s / own_s for (_, generator), own_s in zip(pairs, running_s)]


def send(number: signal.Signals, *processes: subprocess.Popen[bytes]) -> None:
    for process in processes:
        process.send_signal(number)


def rate_of(generator: subprocess.Popen[bytes]) -> float:
    output, errors = generator.communicate()
    if generator.returncode:
        raise Broken(f"{generator.args!r} has status {generator.returncode}: {(output + errors).decode()}")
    return float(bench_outcomes(output.decode())[0]["rate_per_s"])
