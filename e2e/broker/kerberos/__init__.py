"""Kerberos logins against MIT's KDC, with programs that have the Cargo feature `kerberos`."""
