package images

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/storage"
	"github.com/opencontainers/go-digest"
)

// List returns all images, one entry for each ID.
func (s *Store) List(ctx context.Context) ([]image.Summary, error) {
	list, _, err := s.list(ctx, s.sizes())
	return list, err
}

// list also returns the image of each entry.
func (s *Store) list(ctx context.Context, sizes *layerSizes) ([]image.Summary, []Image, error) {
	st := s.state.Load()
	ids := st.IDs()
	list := make([]image.Summary, 0, len(ids))
	shared := map[digest.Digest]int{} // how many images have a layer
	loaded := make([]Image, 0, len(ids))
	for _, id := range ids {
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
		rec, _ := st.Image(id)
		img, err := s.Read(rec)
		if err != nil {
			s.log.WarnContext(ctx, "read image", "image", id, "err", err)
			continue
		}
		loaded = append(loaded, img)
		for d := range unique(img.Spec.RootFS.DiffIDs) {
			shared[d]++
		}
	}
	for _, img := range loaded {
		tags, digests := st.FamiliarNames(img.Config)
		summary := image.Summary{
			ID: img.ID(), ParentID: img.Parent, RepoTags: tags, RepoDigests: digests,
			Labels:     img.Spec.Config.Labels,
			Size:       sizes.ofImage(img),
			Containers: int64(len(s.config.InUse(img.ID()))),
			Created:    unixTime(img.Spec.Created),
		}
		for d := range unique(img.Spec.RootFS.DiffIDs) {
			if shared[d] > 1 {
				summary.SharedSize += sizes.info(d).Size
			}
		}
		list = append(list, summary)
	}
	return list, loaded, nil
}

// unixTime returns a time for the API. A missing one is that of the zero time: clients print
// only that as N/A.
func unixTime(t *time.Time) int64 {
	if t == nil {
		return time.Time{}.Unix()
	}
	return t.Unix()
}

func unique(ds []digest.Digest) map[digest.Digest]bool {
	set := map[digest.Digest]bool{}
	for _, d := range ds {
		set[d] = true
	}
	return set
}

// Inspect describes an image.
func (s *Store) Inspect(_ context.Context, ref string) (image.InspectResponse, error) {
	st := s.state.Load()
	rec, _, err := st.Find(ref)
	if err != nil {
		return image.InspectResponse{}, err
	}
	img, err := s.Read(rec)
	if err != nil {
		return image.InspectResponse{}, err
	}
	c := img.Spec
	tags, digests := st.FamiliarNames(rec.Config)
	r := image.InspectResponse{
		ID: rec.ID(), RepoTags: tags, RepoDigests: digests,
		Author: c.Author, Config: &c.Config,
		Architecture: c.Architecture, Variant: c.Variant, Os: c.OS, OsVersion: c.OSVersion,
		Size:        s.sizes().ofImage(img),
		RootFS:      image.RootFS{Type: "layers"},
		GraphDriver: &storage.DriverData{Name: "overlay2"},
		Metadata:    image.Metadata{LastTagTime: rec.Tagged},
	}
	if c.Created != nil {
		r.Created = c.Created.Format(time.RFC3339Nano)
	}
	if n := len(c.History); n > 0 {
		r.Comment = c.History[n-1].Comment
	}
	var dirs []string
	for _, d := range c.RootFS.DiffIDs {
		r.RootFS.Layers = append(r.RootFS.Layers, d.String())
		dirs = append(dirs, s.layers.Path(d))
	}
	r.GraphDriver.Data = driverData(dirs)
	return r, nil
}

// driverData returns the directories of the layers as Docker's overlay2 driver does; dirs
// are bottom first.
func driverData(dirs []string) map[string]string {
	if len(dirs) == 0 {
		return nil
	}
	slices.Reverse(dirs)
	data := map[string]string{"UpperDir": dirs[0]}
	if len(dirs) > 1 {
		data["LowerDir"] = strings.Join(dirs[1:], ":")
	}
	return data
}

// History returns the steps that built an image, the newest first.
func (s *Store) History(_ context.Context, ref string) ([]image.HistoryResponseItem, error) {
	st := s.state.Load()
	rec, _, err := st.Find(ref)
	if err != nil {
		return nil, err
	}
	img, err := s.Read(rec)
	if err != nil {
		return nil, err
	}
	items := []image.HistoryResponseItem{}
	layers := img.Spec.RootFS.DiffIDs
	sizes := s.sizes()
	for _, h := range img.Spec.History {
		item := image.HistoryResponseItem{ID: "<missing>", Created: unixTime(h.Created), CreatedBy: h.CreatedBy, Comment: h.Comment}
		if !h.EmptyLayer && len(layers) > 0 {
			item.Size = sizes.info(layers[0]).Size
			layers = layers[1:]
		}
		items = append(items, item)
	}
	for _, d := range layers { // that the history does not mention
		items = append(items, image.HistoryResponseItem{ID: "<missing>", Created: unixTime(nil), Size: sizes.info(d).Size})
	}
	slices.Reverse(items)
	if len(items) > 0 {
		tags, _ := st.FamiliarNames(rec.Config)
		items[0].ID, items[0].Tags = rec.ID(), tags
	}
	if len(items) > 1 && rec.Parent != "" {
		items[1].ID = rec.Parent
		items[1].Tags, _ = st.FamiliarNames(digest.Digest(rec.Parent))
	}
	return items, nil
}
