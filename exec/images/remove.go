package images

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"

	"skep/exec/images/catalog"
	"skep/store/errkind"
)

// Tag gives an image another name. A name that was another image's moves.
func (s *Store) Tag(_ context.Context, ref, target string) error { return s.tag(ref, target, false) }

func (s *Store) tag(ref, target string, byDeploy bool) error {
	named, err := reference.ParseNormalizedNamed(target)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	if catalog.DigestOf(named) != "" {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "refusing to create a tag with a digest reference")
	}
	if reference.FamiliarName(named) == digest.SHA256.String() {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "refusing to create an ambiguous tag using digest algorithm as name")
	}
	named = reference.TagNameOnly(named)
	var rec catalog.Record
	err = s.Change(func(st *catalog.Catalog) error {
		var source string
		var err error
		if rec, source, err = st.Find(ref); err != nil {
			return err
		}
		rec.Tagged = time.Now()
		claim, key := claimOfTag(rec, source, named), catalog.TagKey(named, catalog.TagOf(named))
		claim.Deploy = byDeploy
		if isRepeated := st.Names[key] == rec.Target.Digest; isRepeated {
			claim.Deploy = st.Claim(key).Deploy // it stays the tag of whoever gave it first
		}
		st.Add(rec, claim, key)
		return nil
	})
	if err != nil {
		return err
	}
	s.Publish(events.ActionTag, rec.ID(), reference.FamiliarString(named), s.Labels(rec))
	return nil
}

// Remove removes a name, and with the last one the image; an ID removes the
// image and all its names. An image that a running container uses stays in any
// case; one that a stopped container uses loses its names if force is set, and
// goes with a later prune. Skep has no images that are only parents of others,
// so prune makes no difference.
func (s *Store) Remove(ctx context.Context, ref string, force, _ bool) ([]image.DeleteResponse, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var done []image.DeleteResponse
	var rec catalog.Record
	var labels map[string]string
	err := s.Change(func(st *catalog.Catalog) error {
		var key string
		var err error
		if rec, key, err = st.Find(ref); err != nil {
			return err
		}
		labels = s.Labels(rec)
		done, err = s.remove(st, rec, ref, key, force)
		return err
	})
	if err != nil {
		return nil, err
	}
	return done, s.finishRemove(rec.ID(), done, labels)
}

func (s *Store) remove(st *catalog.Catalog, rec catalog.Record, ref, key string, force bool) ([]image.DeleteResponse, error) {
	keys := st.KeysOfImage(rec.Config)
	drop := keys
	if key != "" {
		drop = []string{key}
		// Digests go with the last tag of their repository.
		repo := catalog.Repository(key)
		others := slices.ContainsFunc(keys, func(k string) bool {
			return k != key && catalog.Repository(k) == repo && !strings.Contains(k, "@")
		})
		if !others {
			for _, k := range keys {
				if k != key && catalog.Repository(k) == repo {
					drop = append(drop, k)
				}
			}
		}
	}
	last := len(drop) == len(keys)
	users := s.config.InUse(rec.ID())
	if err := conflict(rec, ref, key, keys, users, last, force); err != nil {
		return nil, err
	}
	done := st.Untag(drop)
	if !last || len(users) > 0 {
		return done, nil
	}
	return append(done, st.Drop(rec.Config)...), nil
}

// conflict is the reason why a removal may not be.
func conflict(rec catalog.Record, ref, key string, keys []string, users []User, last, force bool) error {
	short := rec.Config.Encoded()[:12]
	for _, u := range users {
		id := u.Container[:min(12, len(u.Container))]
		switch {
		case u.Running && key == "":
			return errkind.Errorf(errdefs.ErrConflict,
				"conflict: unable to delete %s (cannot be forced) - image is being used by running container %s", short, id)
		case !last || force:
			continue
		case key == "":
			return errkind.Errorf(errdefs.ErrConflict,
				"conflict: unable to delete %s (must be forced) - image is being used by stopped container %s", short, id)
		default:
			return errkind.Errorf(errdefs.ErrConflict,
				"conflict: unable to remove repository reference %q (must force) - container %s is using its referenced image %s",
				ref, id, short)
		}
	}
	if key == "" && !force {
		repos, tags := map[string]bool{}, 0
		for _, k := range keys {
			repos[catalog.Repository(k)] = true
			if !strings.Contains(k, "@") {
				tags++
			}
		}
		if len(repos) > 1 || tags > 1 { // docker's text does not tell them apart
			return errkind.Errorf(errdefs.ErrConflict,
				"conflict: unable to delete %s (must be forced) - image is referenced in multiple repositories", short)
		}
	}
	return nil
}

// finishRemove tells of what was removed and frees its content.
func (s *Store) finishRemove(id string, done []image.DeleteResponse, labels map[string]string) error {
	if !s.publishRemoval(id, done, labels) {
		return nil
	}
	_, err := s.Sweep()
	return err
}

// publishRemoval sends the events of a removal, and reports whether the image was deleted.
func (s *Store) publishRemoval(id string, done []image.DeleteResponse, labels map[string]string) (deleted bool) {
	for _, d := range done {
		if d.Untagged != "" {
			s.Publish(events.ActionUnTag, id, d.Untagged, labels)
		}
		if d.Deleted != "" {
			deleted = true
			s.Publish(events.ActionDelete, id, id, labels)
		}
	}
	return deleted
}
