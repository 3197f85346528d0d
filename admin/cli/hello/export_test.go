package hello

// RunWithTimeouts is Run with other timeouts for the shutdown.
var RunWithTimeouts = run
