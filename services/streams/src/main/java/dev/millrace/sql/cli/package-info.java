/**
 * The program behind millrace-sql.sh, which runs statements from a script or an interactive shell.
 */
package dev.millrace.sql.cli;
