// Package logstream reads the log of a task from the node that it runs on.
//
// A manager requests the log from the task's node over a connection that the node serves to
// managers:
//
//	manager ── GET /tasks/{id}/logs?query= ──► node
//	        ◄── line, line, keepalive, line, … end ──
//	        ── one byte for each 16 KiB of lines ──►
//
// If a node is down, hangs or disconnects, only the logs of its tasks end, within seconds and with an error that names
// the node. A client that follows a log gets the rest when the node is back. No work continues after the reader stops.
// The package reads one log; merging several is up to the caller.
//
// A keepalive every 2 s and an explicit end distinguish a quiet log, a finished one and a node that hangs. A node has 5
// s to start responding and 6 s between frames. In the log of a service a missing part becomes a line, not an error of
// the call. All readers of a node share 10 MB/s. A log has at most 48 KiB in flight, because streams share a
// connection's window: a merge that waits for one log while others fill the window would wait for ever.
package logstream
