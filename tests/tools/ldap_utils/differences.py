"""Where Bindery answers differently from slapd on purpose. Diagnostic texts are never compared."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Habit:
    """A difference in many cases. It is rewritten, so that the rest of them is still compared."""

    reason: str
    slapd: str
    bindery: str

    def rewritten(self, answer: str) -> str:
        return re.sub(self.slapd, self.bindery, answer)


@dataclass(frozen=True)
class Difference:
    """A difference in one case. Bindery's answer must still match the pattern `answer`."""

    reason: str
    answer: str

    def explains(self, answer: str) -> bool:
        return re.search(self.answer, answer, re.DOTALL) is not None


HABITS = [
    Habit(
        "An attribute that a client may not compare looks absent.",
        r"Compare Result: Insufficient access \(50\)\nUNDEFINED\nexit status 50",
        "Compare Result: No such attribute (16)\nUNDEFINED\nexit status 16",
    ),
    Habit(
        "The access rules refuse anonymous writes. slapd demands a login before it looks at them.",
        r"Strong\(er\) authentication required \(8\)",
        "Insufficient access (50)",
    ),
    Habit("The same, in the exit status.", r"exit status 8\b", "exit status 50"),
    Habit(
        "A referral has no matchedDN, as in the first release.",
        r"(10 Referral|Referral \(10\))\n\s*[Mm]atched ?DN: .*",
        r"\1",
    ),
]

_DONE, _REFUSED = r"exit status 0", r"exit status 50\nnothing has changed"
_SORTED = r"sortResult: \(0\)"
_BY_NAME = r"babbage.*Curie.*Dirac.*Euler.*Lovelace.*Morgan.*Zuse"
_NO_LOGIN = r"Invalid credentials \(49\)"
_DENIED = r"Proxied Authorization Denied \(123\)"
_RETITLED = r"exit status 0.*gained title: Countess"
_MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-256-PLUS")
_READS = ("preread", "postread")

# The reasons, each with its cases and what Bindery answers in them.
_REASONS: dict[str, dict[str, str]] = {
    # Sorting and windows.
    "An attribute with only an equality rule can be sorted.": {"sss: no ordering rule": _BY_NAME},
    "slapd sorts values in lower case even if the rule is exact.": {
        "sss: exact rule": r"Curie.*Zuse.*babbage",
    },
    "An unusable key that is not critical gives unsorted results (RFC 2891).": {
        "sss: unknown attribute, not critical": r"uid=gus.*result: 0 .*sortResult: \(16\)",
        "sss: unknown rule, not critical": r"uid=gus.*result: 0 .*sortResult: \(18\)",
    },
    "A search that fails also has the sort response, which names the key at fault.": {
        "sss: no rule at all": r"result: 18 .*sortResult: \(18\) [\w ]+ jpegPhoto",
        "sss: unknown attribute": r"result: 16 .*sortResult: \(16\) [\w ]+ nothing",
        "sss: unknown rule": r"result: 18 .*sortResult: \(18\) [\w ]+ sn",
        "sss: size limit": rf"Curie.*Zuse.*Lovelace\n[^\n]+\nresult: 4 .*{_SORTED}",
        "sss with pr: size limit": rf"Euler.*Lovelace\n[^\n]+\nresult: 4 .*{_SORTED}",
    },
    "The order does not reveal values that the client may not read.": {"sss: hidden key": _BY_NAME},
    "slapd loses the references of a sorted search.": {"sss: references": r"\nref: ldap://"},
    "slapd keeps the first page size of a sorted search.": {
        "sss with pr: changing page size": r"^(?:(?!result:).)*(result:(?:(?!result:).)*){4}$",
    },
    "slapd does not find a value if there are several keys.": {"vlv: two keys": r"pos=5 count=7"},
    "The response has the codes of the VLV draft, which libldap has renumbered.": {
        "vlv: offset after the end": r"result: 76 .*count=7 \(61\)",
        "vlv: offset above the count": r"result: 76 .*count=7 \(61\)",
        "vlv: without sss": r"result: 76 .*\(60\)",
    },
    "The offset 0 of an unknown count is the last entry. slapd 2.5.21 refuses it.": {
        "vlv: offset 0": r"pos=7 count=7",
    },
    "slapd makes up a position for a value that it cannot compare.": {
        "vlv: value of the wrong syntax": r"result: 76 .*\(18\)",
    },
    # Other controls of searches.
    "slapd ignores approximate items.": {"mv: approximate": r"sn: Lovelace"},
    "A malformed control fails its request. slapd disconnects, or ignores it.": {
        "mv: garbage": r"result: 2 ",
        "mv: truncated value": r"result: 2 ",
        "mv: empty sequence": r"result: 2 ",
        "deref: garbage": r"result: 2 ",
        "deref: truncated value": r"result: 2 ",
    },
    "The control says why an account is not usable. A password that was reset is a reason.": {
        "accountUsability: locked": r"not available \(inactive\)",
        "accountUsability: expired": r"not available \(expired\) grace=0",
        "accountUsability: graced": r"not available \(expired\) grace=3",
        "accountUsability: reset": r"not available \(reset\)",
    },
    "With ManageDsaIT, a referral object is an ordinary entry, also as an ancestor (RFC 3296).": {
        "manageDSAit: with, below": r"result: 32 ",
        "manageDSAit: critical, below": r"result: 32 ",
    },
    "A filter that is too deep fails its request, not the connection.": {
        "filter: 1,001 levels": r"result: 11 ",
        "filter: 5,000 levels": r"result: 11 ",
    },
    "An assertion goes into the log, where older releases read at most 64 levels.": {
        "filter: 1,000 levels in an assertion": r"exit status 2\nnothing has changed",
    },
    "The attribute lists of controls work like that of a search.": {
        "deref: values with options": r"<description;lang-de=Geheim>",
        "deref: unknown attribute": r"# member: uid=ada.*result: 0 ",
        **{f"{control}: class": rf"uidNumber: 1003.*{_RETITLED}" for control in _READS},
        **{f"{control}: unknown attribute": rf"sn: Lovelace.*{_RETITLED}" for control in _READS},
    },
    "A value that val= hides is not followed, and no filter sees it.": {
        "deref: hidden link value": r"^(?!.*uid=ada).*uid=dan",
        "val: substrings of a hidden value, bob": r"^(?!.*dn: ).*exit status 0",
    },
    # Changes.
    "No-op applies to every kind of change, and to nothing else.": {
        "noop: with postread": r"title: Countess.*exit status 14\nnothing has changed",
        "noop: ldappasswd": r"\(16654\).*dn:uid=cyd.*nothing has changed",
        "noop: search": r"result: 12 ",
    },
    "A permissive change never fails because a value is present or absent.": {
        "permissive: add a value twice": r"exit status 20.*exit status 0.*gained l: x",
        "permissive: delete an absent value": r"exit status 16.*exit status 0\nnothing",
    },
    "An empty transaction succeeds.": {"txn: empty": _DONE},
    "slapd cannot delete a child and its parent in one transaction.": {
        "txn: child and parent": r"deleted cn=disk.*deleted cn=laptop",
    },
    "The read controls work in a transaction.": {f"txn: {name}": _RETITLED for name in _READS},
    "slapd has a private result code for an unknown transaction, and RFC 5805 has none.": {
        "txn: end without a start": r"\(53\)",
        "txn: change without a start": r"exit status 53\nnothing has changed",
        "txn: control without a value": r"exit status 53\nnothing has changed",
    },
    "Session tracking is supported, so it may be critical.": {"sessiontracking: critical": _DONE},
    "slapd has no tree delete.": {
        "tree delete: subtree": r"deleted cn=disk.*deleted cn=laptop",
        "tree delete: refused": _REFUSED,
    },
    "If the entry is unreadable, slapd reports success but drops the change.": {
        "preread and postread: unreadable entry": rf"^(?!.*Lovelace).*{_RETITLED}",
        "preread and postread: unreadable entry, critical": _REFUSED,
    },
    "Relaxing any rule needs the right manage.": {
        "relax: structural class with write": r"exit status 69",
    },
    # Logins and identities.
    "Debian's slapd lacks the overlay for RFC 3829.": {
        "bauthzid: user": r"authzid: dn:uid=ada",
        "bauthzid: critical": r"authzid: dn:uid=ada",
        "bauthzid: SASL": r"authzid: dn:uid=ada",
        "bauthzid: anonymous": r"authzid: anonymous",
    },
    "A star in a client's name is no wildcard in the filter that maps it.": {
        "EXTERNAL: certificate wildcard": r"dn:cn=bob@\*,o=mail",
        **{f"{mechanism}: wildcard as a name": _NO_LOGIN for mechanism in _MECHANISMS},
    },
    "Locks and expiry apply however a client takes on an identity.": {
        **{f"{mechanism}: locked account": _NO_LOGIN for mechanism in _MECHANISMS},
        **{f"{mechanism}: expired password": _NO_LOGIN for mechanism in _MECHANISMS},
        "authzid: as a locked account": _DENIED,
    },
    "PLAIN works like a simple bind: with any hash, and on loopback without TLS.": {
        "PLAIN: SSHA password": r"dn:uid=ada",
        "SASL: PLAIN without TLS": r"dn:uid=sam",
        "SASL: mechanisms with ldap": r"Mechanisms: PLAIN\n\w+: SCRAM-SHA-256\nresult",
    },
    "Debian's slapd offers every mechanism that is installed.": {
        "SASL: mechanism not on offer": r"exit status 7",
        "ANONYMOUS: PLAIN not on offer": r"exit status 7",
    },
    "Mapping a name is the administrator's configuration, and ignores the access rules.": {
        "SASL: PLAIN without auth on the name": r"dn:uid=sam",
        "SASL: SCRAM-SHA-256 without auth on the name": r"dn:uid=sam",
    },
    "Nobody else can act as the administrator.": {"authzid: as the administrator": _DENIED},
    "Values are returned as they were written. slapd numbers them.": {
        "authzTo: reading it back": r"\nauthzTo: dn:uid=ada",
    },
    "A URL without a filter is refused. slapd stores it, but it covers nobody.": {
        "authzTo: URL without a filter": r"exit status 21",
    },
    # Access rules.
    "slapd applies an exact rule to the value in lower case, so the access rule hides nothing.": {
        "val: matching rule, bob": r"^(?!.*\ndescription: Secret plan).*\ndescription: public",
    },
    "A hidden value with an option does not prevent comparing the others.": {
        "attrs: compare beside a hidden option": r"exit status 6",
    },
    "The new RDN needs the right to add its value, which slapd does not check.": {
        "rename: z on the RDN": _REFUSED,
    },
}

# Only one of slapd 2.5.13 and 2.5.21 differs here, and Debian 12 has both.
BY_VERSION = {"sss: hidden key", "vlv: offset 0", "deref: garbage", "deref: truncated value"}

DIFFERENCES = {
    case: Difference(reason, answer)
    for reason, cases in _REASONS.items()
    for case, answer in cases.items()
}
