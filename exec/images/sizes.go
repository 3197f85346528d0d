package images

import (
	"cmp"

	"github.com/opencontainers/go-digest"

	"skep/exec/layers"
)

// layerSizes measures images for one request. Most images share most of their layers, so it looks at each only once.
type layerSizes struct {
	store  *Store
	infos  map[digest.Digest]layers.Info
	packed map[digest.Digest]int64
}

func (s *Store) sizes() *layerSizes {
	return &layerSizes{store: s, infos: map[digest.Digest]layers.Info{}, packed: map[digest.Digest]int64{}}
}

// info returns the zero value for a layer that is not unpacked.
func (l *layerSizes) info(diffID digest.Digest) layers.Info {
	if _, known := l.infos[diffID]; !known {
		l.infos[diffID], _ = l.store.layers.Info(diffID)
	}
	return l.infos[diffID]
}

// ofBlob returns 0 for a blob that the store does not have.
func (l *layerSizes) ofBlob(d digest.Digest) int64 {
	if _, known := l.packed[d]; !known {
		l.packed[d], _ = l.store.blobs.Size(d)
	}
	return l.packed[d]
}

// ofImage returns the bytes of an image's files. A layer that occurs twice counts once.
func (l *layerSizes) ofImage(img Image) (n int64) {
	for d := range unique(img.Spec.RootFS.DiffIDs) {
		n += l.info(d).Size
	}
	return n
}

// footprint returns what each layer of an image takes on the disk, packed and unpacked, by diffID.
func (l *layerSizes) footprint(img Image) map[digest.Digest]int64 {
	sizes := map[digest.Digest]int64{}
	for i, diffID := range img.Spec.RootFS.DiffIDs {
		info := l.info(diffID)
		sizes[diffID] = cmp.Or(info.Disk, info.Size)
		for blob := range unique([]digest.Digest{img.Content.Layers[i].Digest, info.Blob}) {
			sizes[diffID] += l.ofBlob(blob)
		}
	}
	return sizes
}
