// Package api has the requests and replies of the routes that Skep adds to Docker's API, below /skep/. The server,
// the command line and the checks of "skep status" share these types, and docs/openapi.json is generated from them
// and their comments. The handlers are elsewhere: below admin/engine for the swarm, and in appliance for one node and
// its machine.
//
// The files are named after their features:
//
//   - http*.go: the HTTP proxy, with its routes, certificates and traffic.
//   - volume*.go: swarm volumes as users see them, and the requests that change them. Nodes appear by name.
//   - stack*.go and release.go: Compose files, the plan that shows what a deploy would change, and the releases that
//     carry it out.
//   - product.go: the names and versions that the API reports.
//
// Most other files are about one node and its machine, such as its node file, disks, network and audit log.
package api
