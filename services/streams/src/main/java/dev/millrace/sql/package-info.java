/**
 * The SQL runner. This package holds the options, the error type and the client of the brokers,
 * which the subpackages share. services/streams/README.md has the code map.
 */
package dev.millrace.sql;
