// Package catalog holds the names and images of a node's image store, and their file refs.json.
//
// A [Catalog] has no lock. The store changes a clone, writes it and then makes it current, so
// readers always have a consistent snapshot.
//
// The file name.go parses the names of images, and converts between names and keys. A key is a name in
// the canonical form that a catalog stores, with either a tag or a digest:
// docker.io/library/nginx:latest, or docker.io/library/nginx@sha256:….
//
// The files manifest*.go decode and check the documents of an image (manifest, index and config) in the formats of OCI
// and Docker, and choose an index's manifest for a platform. They do no I/O.
package catalog
