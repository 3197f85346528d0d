// Package api has the requests and replies of the routes that Skep adds to Docker's API. The server,
// the command line and the checks for problems share them. Files whose names begin with http, volume
// or stack belong to those features.
//
// Most of it has Skep's own routes about one node and its machine: the node file, disks, the network,
// the audit log. It has the types of their requests and replies, which the command line shares with
// the node. The handlers are in the packages that own these things.
//
// The part in http*.go has the requests and replies of /skep/http, which the command line, the checks
// for problems and the metrics share with the node.
//
// The part in volume*.go has the bodies of the routes below /skep/volumes: the swarm's volumes as
// users see them, and what users ask for. Nodes appear by their names.
//
// The part in stack*.go has the types by which a Compose file becomes a plan: the requests that would
// deploy it, each with what it changes.
//
// The client sends those requests itself. So a deployment from the dashboard passes
// the same checks and leaves the same audit records as docker stack deploy.
//
// The file product.go has the names and versions that the API reports.
package api
