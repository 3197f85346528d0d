package imagehost

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"skep/appliance/wire"
	"skep/pki"
	"skep/store/errkind"
)

// Question is the request for the image that has a name in the swarm.
type Question struct{ Name string }

// Answer is that image. Vouched says that a manager has it under this name, and not as a copy.
type Answer struct {
	Image   wire.Image
	Vouched bool
}

// Directory knows which node has which images.
type Directory interface {
	Lookup(name string) (image wire.Image, vouched, ok bool)
	Holders(image digest.Digest) []string
	// Complete reports whether the directory knows the images of all nodes.
	Complete() bool
}

// notFound returns the error for an image or blob that is not in the directory.
func notFound(dir Directory, format string, args ...any) error {
	if !dir.Complete() {
		return errkind.Errorf(errdefs.ErrUnavailable, "not all nodes have sent their list of images yet")
	}
	return errkind.Errorf(errdefs.ErrNotFound, format, args...)
}

// Lookup returns the handler of a [Question]. It answers only while this manager leads.
func Lookup(dir Directory, leading func() error) func(context.Context, pki.Node, *Question) (*Answer, error) {
	return func(_ context.Context, _ pki.Node, q *Question) (*Answer, error) {
		if err := leading(); err != nil {
			return nil, err
		}
		image, vouched, ok := dir.Lookup(q.Name)
		if !ok {
			return nil, notFound(dir, "no node of the swarm has image %.300s", q.Name)
		}
		image.Names = nil // the client does not need them
		return &Answer{Image: image, Vouched: vouched}, nil
	}
}
