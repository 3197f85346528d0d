// Package engine assembles the Docker Engine API, versions 1.24 to 1.57, from the
// packages below it. Most of those contain the handlers for one area (hostapi, imageapi,
// networkapi, swarmapi, volumeapi, skepapi and so on). The rest, such as httpapi and
// swarmstate, contain code that the handlers share.
//
// Its routes, JSON, texts and status codes are Docker's. An error is always
// {"message": …}. A request for something that is not implemented gets 501 and a
// text that names it; no option is silently ignored.
//
// Package admin enforces the role that each route declares; only access to the
// host through a container is checked here, by package hostaccess.
package engine
