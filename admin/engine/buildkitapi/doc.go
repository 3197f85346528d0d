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
// The calls of one build share a connection, so other callers cannot see the build, and nothing runs while
// no client is connected.
package buildkitapi
