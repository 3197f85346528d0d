package imageapi

import (
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/storage"

	"skep/admin/engine/httpapi"
)

// storageDriver is the name of the storage driver in replies.
const storageDriver = "overlay2"

// GraphDriver returns the storage driver as clients before 1.52 expect it. d may be nil.
func GraphDriver(d *storage.DriverData) storage.DriverData {
	if d == nil {
		return storage.DriverData{Name: storageDriver}
	}
	return *d
}

// imageBefore144 adds the virtual size to an image of the list. It equals the size.
type imageBefore144 struct {
	image.Summary
	VirtualSize int64
}

func imagesShape(list []image.Summary, minor int) any {
	if minor >= 44 {
		return httpapi.Listed(list)
	}
	old := make([]imageBefore144, len(list))
	for i, s := range list {
		old[i] = imageBefore144{Summary: s, VirtualSize: s.Size}
	}
	return old
}

// imageBefore152 is an image whose fields are also present when they are empty.
type imageBefore152 struct {
	image.InspectResponse
	Parent        string
	DockerVersion string
	Comment       string
	Created       string
	Author        string
	GraphDriver   storage.DriverData
	VirtualSize   int64 `json:",omitempty"` // before 1.44
}

func imageShape(i image.InspectResponse, parent string, minor int) any {
	i.RepoTags, i.RepoDigests = httpapi.Listed(i.RepoTags), httpapi.Listed(i.RepoDigests)
	old := imageBefore152{
		InspectResponse: i, Parent: parent, Comment: i.Comment, Created: i.Created, Author: i.Author,
		GraphDriver: GraphDriver(i.GraphDriver),
	}
	if minor < 44 {
		old.VirtualSize = i.Size
	}
	return old
}
