"""Runs the bonsai suite in ./tests against a Bindery cluster. See tests/bonsai.

The source package has the tests, but not the folder tests/testenv with the server that they expect.
The entries and certificates here are made to satisfy what the tests assert.
"""

import os
import re
import signal
import socket
import sys
from contextlib import ExitStack
from pathlib import Path

# libldap must not read this machine's ldap.conf.
os.environ["LDAPNOINIT"] = "1"

import pytest
import failures
from ldap_utils.data import entry
from servers import Authority, Cluster, Server, Site, free_ports

SUFFIX, PASSWORD = "dc=bonsai,dc=test", "p@ssword"
ADMIN, PEOPLE, LINKS = f"cn=admin,{SUFFIX}", f"ou=nerdherd,{SUFFIX}", f"ou=nerdherd-refs,{SUFFIX}"
TESTS = Path("tests")
PHOTO_BYTES = 1959
# The first would look for a Kerberos server on the network, and the second would spin.
NOT_RUN = ("gssapi", "test_gevent.py::test_connection_timeout")
RULES = """
access to attrs=userPassword by self write by anonymous auth
access to * by self write by * read
"""
SETTINGS = {
    "limits.anonymous.entries": "1024",
    "password.policy_tells_lock": "on",
    # The suite's password is a common one.
    "password.screen": "off",
    "authz.policy": "to",
    "authz.regexp": f"""
        authz-regexp "^cn=client$" "{ADMIN}"
        authz-regexp "^uid=([^,]+),(cn=[^,]+,)*cn=auth$" "ldap:///{SUFFIX}??sub?(cn=$1)"
    """,
}
# The suite slows down the network through a helper on the server's machine. To a client that only
# waits for its timeout, a stopped process is the same.
DELAY = """

@contextmanager
def network_delay(delay):
    os.kill({pid}, {stop})
    # Some threads go on for a moment, which can be enough to answer.
    os.waitpid({pid}, os.WUNTRACED)
    try:
        yield
    finally:
        os.kill({pid}, {resume})
"""


def entries(url: str) -> str:
    def person(number: int, name: str, surname: str, *lines: str) -> str:
        posix = (f"uid: {name}", f"uidNumber: {number}", "gidNumber: 1", "homeDirectory: /home")
        classes = "top person organizationalPerson inetOrgPerson posixAccount"
        names = (f"sn: {surname}", f"givenName: {name.title()}")
        return entry(f"cn={name},{PEOPLE}", classes, *names, *posix, *lines)

    def governed(policy: str) -> tuple[str, str]:
        return f"userPassword: {PASSWORD}", f"pwdPolicySubentry: cn={policy},{SUFFIX}"

    def policy(name: str, *lines: str) -> str:
        return entry(f"cn={name},{SUFFIX}", "device pwdPolicy", "pwdAttribute: 2.5.4.35", *lines)

    def referral(name: str, *targets: str) -> str:
        urls = (f"ref: {url}/{target}" for target in targets)
        return entry(f"o={name},{LINKS}", "referral extensibleObject", *urls)

    return "".join(
        [
            entry(SUFFIX, "domain"),
            entry(ADMIN, "organizationalRole"),
            *(entry(dn, "top organizationalUnit") for dn in (PEOPLE, LINKS)),
            policy("lockout", "pwdLockout: TRUE", "pwdMaxFailure: 1", "pwdAllowUserChange: FALSE"),
            policy(
                *("expiry", "pwdMaxAge: 10", "pwdExpireWarning: 10", "pwdGraceAuthNLimit: 1"),
                *("pwdCheckQuality: 2", "pwdMinLength: 8", "pwdInHistory: 1"),
            ),
            person(0, "chuck", "One", f"userPassword: {PASSWORD}"),
            person(1, "lester", "Two"),
            person(2, "jeff", "Three", *governed("lockout")),
            person(3, "skip", "Four", *governed("expiry")),
            person(4, "sam", "Lembeck"),
            person(5, "will", "Six"),
            referral("admin", ADMIN),
            referral("invalid-ref", f"cn=one,{SUFFIX}", f"cn=two,{SUFFIX}"),
        ]
    )


def adapt(server: Server, closed_port: int) -> None:
    """Points every address that the tests connect to at the server, or at a closed port."""
    assert server.process
    replacements = {
        r"(?m)^hostname = .*": "hostname = 127.0.0.1",
        r"(?m)^port = .*": f"port = {server.port}",
        r'"ldap://%s" %': f'"ldap://%s:{server.port}" %',
        r'"ldaps://%s" %': f'"ldaps://%s:{server.tls_port}" %',
        r"ldap://bonsai\.test(?=/)": server.ldap,
        r"ldapi://%2Ftmp%2Fbonsai%2Fldapi": server.ldapi,
        r"ldap://(a\.com|invalid|invalid\.host|test\.host|dummy\.nfo)(?=['\"/])": (
            f"ldap://127.0.0.1:{closed_port}"
        ),
        # The test counts the login in progress among those that are left, as slapd did until 2.4.
        r'ctrl\["grace"\] == 1': 'ctrl["grace"] == 0',
    }
    for path in [TESTS / "test.ini", *TESTS.glob("test_*.py")]:
        text = path.read_text()
        for pattern, replacement in replacements.items():
            text = re.sub(pattern, replacement, text)
        path.write_text(text)
    with (TESTS / "conftest.py").open("a") as conftest:
        signals = {"stop": int(signal.SIGSTOP), "resume": int(signal.SIGCONT)}
        conftest.write(DELAY.format(pid=server.process.pid, **signals))
    # The markers of a JPEG file around filler that is not UTF-8.
    photo = b"\xff\xd8\xff\xe0".ljust(PHOTO_BYTES - 2, b"\x80") + b"\xff\xd9"
    (TESTS / "testenv" / "test.jpeg").write_bytes(photo)


class Results:
    """A plugin for pytest. A skipped test counts as a failure, so that it has to be listed."""

    def __init__(self) -> None:
        self.tests: set[str] = set()
        self.failed: dict[str, str] = {}

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        for item in items:
            if any(part in item.nodeid for part in NOT_RUN):
                item.add_marker(pytest.mark.skip("not run"))

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if not report.passed:
            self.failed[report.nodeid] = report.longreprtext

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        name = report.nodeid.removeprefix("tests/")
        self.tests.add(name)
        if not report.passed:
            self.failed[name] = report.longreprtext


def run(server: Server, listed: str) -> int:
    results = Results()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        adapt(server, closed.getsockname()[1])
        options = ["-qq", "--tb=short", "--no-summary", "--timeout=120", "-p", "no:cacheprovider"]
        pytest.main([*options, str(TESTS)], [results])
    return failures.report("bonsai", len(results.tests), results.failed, listed)


def make_site() -> Site:
    authority = Authority(TESTS.resolve() / "testenv" / "certs", "cacert")
    authority.issue("server", "/CN=localhost")
    authority.issue("client", "/CN=client")
    return Site(SUFFIX, ADMIN, PASSWORD, authority)


def main(program: str, listed: str) -> int:
    signal.signal(signal.SIGTERM, lambda *_: pytest.exit("terminated"))
    with ExitStack() as stack:
        cluster = Cluster(Path(program), Path.cwd(), make_site(), free_ports(Cluster.PORTS))
        stack.callback(cluster.stop)
        cluster.start()
        follower = cluster.nodes[1]
        for name, value in SETTINGS.items():
            cluster.admin("config", "set", name, value)
        cluster.admin("access", "set", "-", feed=RULES)
        cluster.admin("load", "--existing", "replace", "-", feed=entries(follower.ldap))
        status = run(follower, listed)
        cluster.check()
    return status


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
