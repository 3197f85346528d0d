// Package buildkitapi lets buildx use the node's builder. It speaks BuildKit's protocol, but has no solver: it
// takes requests for the Dockerfile front end, and refuses graphs (LLB).
//
// A build uses two connections, which both become HTTP/2. On /grpc the client calls the node. On /session the node
// calls the client, for files, secrets and logins.
//
//	client                                node
//	Control.Solve   (tags, session)  ──►  waits for Return
//	Control.Status                   ──►  sends the progress until Control.Solve ends
//	LLBBridge.Solve (the options)    ──►  builds, and saves the image
//	LLBBridge.Return                 ──►  ends Control.Solve with the image's ID
//
// The calls of one build share a connection, so nothing of it is visible to other callers, and nothing runs while
// there is no connection.
package buildkitapi
