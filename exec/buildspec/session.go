package buildspec

import (
	"context"

	"github.com/moby/moby/api/types/registry"
)

// Session describes a build by a client such as buildx. That client does not send everything with its request. It stays
// connected, and the builder asks it for files, secrets and logins as it needs them. The client offers directories,
// called folders here, under names of its choice.
type Session struct {
	Client Client
	// Context and Dockerfile name the client's folders with the main context and with the Dockerfile. If Context is
	// empty, the context is among the build's inputs. If Dockerfile is empty, the Dockerfile is in the context.
	Context, Dockerfile string
	// Folders maps the name of a further context (--build-context) to the client's folder with its files.
	Folders map[string]string
	// Results maps the name of a context to the ID of an image that another session has built.
	Results map[string]string
	// NoCacheStages are the stages whose steps all run again.
	NoCacheStages []string
	// Unsaved keeps the result out of the node's images. Other sessions can still use it.
	Unsaved bool
}

// Client is the program that has asked for a build.
type Client interface {
	// Key returns the key under which the node caches a folder's files. It is the same in the client's next
	// build, and differs between users.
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
	// Dir is the node's directory that gets the files, owned by root. Files that it already has with the same size and
	// time are not sent again. Files that were not asked for are removed from it.
	Dir string
	// Announce, unless it is nil, is told of the bytes before they are written, and may refuse them.
	Announce func(bytes int64) error
}
