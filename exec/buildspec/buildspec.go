// Package buildspec defines the requests to build, commit and import images, which the API passes to exec/builder.
package buildspec

import (
	"io"
	"iter"

	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/registry"
)

// Build makes an image of a Dockerfile.
type Build struct {
	// Inputs replaces Context unless it is nil. It can be read once.
	Inputs iter.Seq2[Input, error]
	// Context is a tar, unless Remote is the URL of one, or of a Dockerfile.
	Context io.Reader
	Remote  string
	// Dockerfile is a path in the context; empty means the usual name.
	Dockerfile string
	// Target is a stage; empty means the last.
	Target, Platform string
	Tags             []string
	// User is the caller's name. Users do not share the contexts that the node keeps.
	User string
	// ByDeploy is set if the request has [DeployID].
	ByDeploy bool
	// Deploy is zero unless the request has [DeployHeader].
	Deploy Deploy
	// Args are the values of ARG; nil keeps the Dockerfile's.
	Args   map[string]*string
	Labels map[string]string
	// CacheFrom are images whose steps are used instead of the node's cache.
	CacheFrom     []string
	NoCache, Pull bool
	// KeepSucceeded and KeepFailed leave the containers of RUN.
	KeepSucceeded, KeepFailed bool
	// Host has the network and the limits of those containers.
	Host container.HostConfig
	// Auths are credentials by the address of their registry.
	Auths map[string]registry.AuthConfig
	// AllowHost returns an error if the caller may not use the host's network. what names the use.
	AllowHost func(what string) error
	// Session is nil if the request has all that the build needs. With one, CacheFrom adds to the node's cache.
	Session *Session
}

// Image describes the result of a commit or an import.
type Image struct {
	// Tag may be empty.
	Tag, Author, Comment string
	// Changes are instructions of a Dockerfile that change no files.
	Changes []string
}

// Commit makes an image of a container.
type Commit struct {
	Image
	Container string
	Pause     bool
	// Config overrides the container's.
	Config container.Config
}

// Import makes an image of a tar with a root file system.
type Import struct {
	Image
	// Archive is read if URL is empty.
	Archive       io.Reader
	URL, Platform string
}

// Prune removes records of the build cache, the least recently used first.
type Prune struct {
	// All includes the records whose layers are in images.
	All bool
	// Keep protects records; it may be nil.
	Keep func(build.CacheRecord) bool
	// The removal ends when the cache has at most Reserved bytes; or when it has at most MaxUsed
	// and the disk has MinFree. Zero means that the value is not given.
	Reserved, MaxUsed, MinFree int64
}

// MaxDockerfile limits the bytes of a Dockerfile and of a .dockerignore.
const MaxDockerfile = 4 << 20

// DeployID is the parameter buildid of the builds of skep stack deploy. Docker ignores it.
const DeployID = "skep-deploy"
