// Package images is the node's image store: names, manifests, configs and layers, with the
// local operations of the docker CLI on them. Package transfer moves images in and out of it.
//
// A name refers to a target, the digest of a manifest or of an index. An image is a target
// with the one of its manifests that this node uses. An image's ID is the digest of its
// config.
//
// An image in the state is complete: its manifest and config are verified, and all its layers
// are unpacked and synced. Names change in one atomic write after all that they refer to is
// stored. A crash leaves at worst content that no image refers to, which the next sweep
// removes.
//
// The package does not depend on containers: [Config] has a function that returns the users
// of an image.
//
// The file helloimage.go describes the built-in image skep/hello.
//
// The image skep/hello is made from the running binary on first use. It has one layer with
// /skep, a copy that shares the file's blocks where the file system supports that. Its digest
// depends only on the binary.
package images
