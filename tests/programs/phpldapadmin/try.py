"""phpLDAPadmin as a person uses it: argument is its address. Needs MechanicalSoup."""
import re
import sys

import mechanicalsoup
from requests import Response

site = sys.argv[1]
base = "dc=example,dc=com"
failed = False
b = mechanicalsoup.StatefulBrowser()


def expect(what: str, wanted: str, page: Response) -> None:
    global failed
    text = re.sub(r"\s+", " ", page.text)
    trouble = re.search(r"(Fatal error|Warning: (?!This web)|Error number|LDAP said|Unrecognized error|\bE_\w+).{0,200}", text)
    if re.search(wanted, text) and not trouble:
        print("ok   ", what)
    else:
        print(f"FAIL  {what}: wanted {wanted!r}; {trouble.group(0) if trouble else text[:300]}")
        failed = True


def get(cmd: str, **more: object) -> Response:
    return b.get(f"{site}/cmd.php", params={"server_id": 1, "cmd": cmd, **more})


def send(cmd: str, **fields: object) -> Response:
    return b.post(f"{site}/cmd.php", data={"server_id": 1, "cmd": cmd, **fields})


b.open(site + "/index.php")
expect("wrong password", "Authenticate to server", send("login", **{"nodecode[login_pass]": 1, "login": "cn=admin," + base, "login_pass": "wrong"}))
expect("login", "Successfully logged into server", send("login", **{"nodecode[login_pass]": 1, "login": "cn=admin," + base, "login_pass": "secret"}))
expect("tree", "ou=people", get("expand", dn=base))
b.open(site + "/index.php")
expect("people in the tree", "uid=ada", get("expand", dn="ou=people," + base))
expect("an entry", "ada@example.com", get("template_engine", dn="uid=ada,ou=people," + base, template="none"))
expect("its operational attributes", "entryUUID", get("template_engine", dn="uid=ada,ou=people," + base, template="none", show_internal_attrs="true"))
for view, wanted in {"objectclasses": "inetOrgPerson", "attributes": "mailLocalAddress", "matching_rules": "caseIgnoreMatch", "syntaxes": "Directory String"}.items():
    expect("schema: " + view, wanted, get("schema", view=view))
expect("search", "ada@example.com", get("query_engine", query="none", format="list", showresults="na", scope="sub", base=base, filter="(uid=ada)", display_attrs="cn, mail", orderby="", size_limit=50, search="Search"))
dn = "cn=made here,ou=people," + base
expect("create", "", send("create", container="ou=people," + base, template="none", **{
    "rdn_attribute[]": "cn", "new_values[objectclass][]": ["person", "organizationalPerson"], "new_values[cn][]": "made here", "new_values[sn][]": "Here"}))
expect("created", "Here", get("template_engine", dn=dn, template="none"))
expect("change", "", send("update", dn=dn, template="none", **{"old_values[title][0]": "", "new_values[title][0]": "Printer"}))
expect("changed", "Printer", get("template_engine", dn=dn, template="none"))
expect("rename", "", send("rename", dn=dn, new_rdn="cn=renamed"))
dn = "cn=renamed,ou=people," + base
expect("renamed", "Printer", get("template_engine", dn=dn, template="none"))
expect("copy with children", "", send("copy", server_id_src=1, server_id_dst=1, dn_src="ou=profiles," + base, dn_dst="ou=copy," + base, recursive="on", scope="sub"))
expect("export", "dn: cn=renamed", send("export", dn=dn, exporter_id="LDIF", scope="base", filter="(objectClass=*)", attributes="*", line_ends="unix"))
expect("import", "Add successful|added|Import", send("import", ldif="dn: cn=imported,ou=people," + base + "\nobjectClass: device\ncn: imported\n", continuous_mode=0))
for cn in ("renamed", "imported"):
    expect("delete " + cn, "", send("delete", dn=f"cn={cn},ou=people,{base}"))
expect("server information", "namingContexts|Bindery|supportedControl", get("server_info"))
sys.exit(failed)
