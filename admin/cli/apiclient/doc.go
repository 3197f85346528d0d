// Package apiclient has the code that Skep's own commands share. Docker's client has no methods for the routes below
// /skep, so this package sends those requests over that client's connection. It also has common flags, prompts and
// progress output. It defines no commands.
package apiclient
