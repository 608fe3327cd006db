"""The cases in which Bindery answers differently from slapd on purpose."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Difference:
    reason: str
    # A regular expression for Bindery's normalised answer, so that the case still tests it.
    answer: str

    def explains(self, lines: list[str]) -> bool:
        return re.search(self.answer, "\n".join(lines), re.DOTALL) is not None


_REASONS: dict[str, dict[str, str]] = {}

DIFFERENCES = {
    case: Difference(reason, answer)
    for reason, cases in _REASONS.items()
    for case, answer in cases.items()
}
