package buildspec

import (
	"context"

	"github.com/moby/moby/api/types/registry"
)

// Session is the part of a build whose client stays connected, as buildx does, and sends only what it is asked for.
type Session struct {
	Client Client
	// Context and Dockerfile are the client's folders with the main context and with the Dockerfile. Without the
	// first the context is among the build's inputs, and without the second the Dockerfile is in the context.
	Context, Dockerfile string
	// Folders has the client's folders that are named contexts, by the name of the context.
	Folders map[string]string
	// Results has the named contexts that are the results of other sessions, as the IDs of their images.
	Results map[string]string
	// NoCacheStages are the stages whose steps all run again.
	NoCacheStages []string
	// Unsaved keeps the result out of the node's images. Other sessions can still use it.
	Unsaved bool
}

// Client is the program that has asked for a build.
type Client interface {
	// Key returns a name for one of its folders that is the same in its next build, and is no other user's.
	Key(ctx context.Context, folder string) (string, error)
	// Fetch makes a directory of the node equal to a part of a folder.
	Fetch(ctx context.Context, f Fetch) error
	// Secret returns nil for a secret that the client does not have.
	Secret(ctx context.Context, id string) ([]byte, error)
	// Login returns nil for a registry to which the client has not logged in.
	Login(ctx context.Context, domain string) (*registry.AuthConfig, error)
	// HasAgent reports whether the client offers an SSH agent under that ID.
	HasAgent(ctx context.Context, id string) bool
}

// Fetch asks for files of a client.
type Fetch struct {
	Folder string
	// Paths may have wildcards. The targets of their links are fetched, too.
	Paths []string
	// Ignored are patterns like those of .dockerignore.
	Ignored []string
	// Dir gets the files, which belong to root. Those that it has with the same size and time are not sent
	// again, and all others are removed from it.
	Dir string
}
