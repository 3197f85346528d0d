package images

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"

	"skep/exec/images/catalog"
)

// Prune removes images that no container uses, and that neither keep nor [Config.Needed] holds back.
// dangling limits it to those without a tag. Without dangling, an image in use loses the
// tags that no container names.
func (s *Store) Prune(ctx context.Context, dangling bool, keep func(image.Summary) bool) (image.PruneReport, error) {
	list, err := s.List(ctx)
	if err != nil {
		return image.PruneReport{}, err
	}
	report, isNeeded := image.PruneReport{}, s.needed(ctx, list)
	before := s.Referenced()
	for _, summary := range list {
		if dangling && len(summary.RepoTags) > 0 || keep != nil && keep(summary) {
			continue
		}
		done, pruneErr := s.pruneOne(summary, isNeeded[digest.Digest(summary.ID)])
		if pruneErr != nil {
			return report, pruneErr
		}
		report.ImagesDeleted = append(report.ImagesDeleted, done...)
	}
	s.tellPruned(before)
	freed, err := s.Sweep()
	report.SpaceReclaimed = uint64(freed)
	now := time.Now()
	s.config.Publish(events.Message{
		Type: events.ImageEventType, Action: events.ActionPrune, Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
		Actor: events.Actor{Attributes: map[string]string{"reclaimed": strconv.FormatUint(report.SpaceReclaimed, 10)}},
	})
	return report, err
}

// tellPruned calls [Store.Pruned] with what images had before and no longer have.
func (s *Store) tellPruned(before map[digest.Digest]bool) {
	if now := s.Referenced(); s.Pruned != nil && now != nil {
		maps.DeleteFunc(before, func(d digest.Digest, _ bool) bool { return now[d] })
		s.Pruned(before)
	}
}

// needed returns the images that have to stay. If [Config.Needed] fails, these are all that were not pulled.
func (s *Store) needed(ctx context.Context, list []image.Summary) map[digest.Digest]bool {
	var all []Unused
	for _, summary := range list {
		u, _ := s.unused(s.state.Load(), digest.Digest(summary.ID))
		all = append(all, u)
	}
	if s.config.Needed == nil {
		return nil
	}
	answers, err := s.config.Needed(ctx, all)
	if err != nil {
		s.log.WarnContext(ctx, "did not prune built and loaded images: cannot determine which of them the swarm needs", "err", err)
	}
	isNeeded := map[digest.Digest]bool{}
	for i, u := range all {
		if isNeeded[u.ID] = !u.Pulled; err == nil {
			isNeeded[u.ID] = answers[i]
		}
	}
	return isNeeded
}

// pruneOne removes an image, or its unused tags if it is in use. It leaves one that was changed meanwhile.
func (s *Store) pruneOne(summary image.Summary, isNeeded bool) ([]image.DeleteResponse, error) {
	var done []image.DeleteResponse
	err := s.Change(func(st *catalog.Catalog) error {
		id := digest.Digest(summary.ID)
		if tags, _ := st.FamiliarNames(id); !slices.Equal(tags, summary.RepoTags) {
			return nil
		}
		if users := s.config.InUse(summary.ID); len(users) > 0 {
			done = st.Untag(unusedTags(st.KeysOfImage(id), users))
		} else if !isNeeded {
			done = st.Drop(id)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	s.publishRemoval(summary.ID, done, summary.Labels)
	return done, nil
}

// unusedTags returns the tags by which no container names its image. One tag always stays.
func unusedTags(keys []string, users []User) []string {
	tags := slices.DeleteFunc(keys, func(key string) bool { return !catalog.IsTag(key) })
	used := map[string]bool{}
	for _, u := range users {
		if named, err := catalog.ParseName(u.Image); err == nil {
			used[catalog.TagKey(named, catalog.TagOf(named))] = true
		}
	}
	unused := slices.DeleteFunc(slices.Clone(tags), func(key string) bool { return used[key] })
	return unused[:max(0, min(len(unused), len(tags)-1))]
}
