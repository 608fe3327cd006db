"""The cases of tests/ldap-utils, and the code that runs them."""
