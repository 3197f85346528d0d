package restic

import (
	"slices"
	"strings"

	"skep/store/backupspec"
)

// A backup can be intact and still be useless: it is much smaller than the previous one (shrunk), or the service keeps
// its data elsewhere (a gap). Package backupspec has those rules. This file applies them to a new snapshot, and stores
// the result as tags of that snapshot.

// gapTag marks a snapshot that probably lacks the service's data, and acceptedTag names a gap that a user
// has accepted. Each new snapshot repeats the accepted gaps, so they survive the removal of old snapshots
// and the loss of the swarm. Both tags are followed by a [backupspec.Gap].
const (
	gapTag      = "gap="
	acceptedTag = "accepted="
)

// gaps returns the gaps in the snapshot's tags with a prefix, which is gapTag or acceptedTag. It ignores snapshots that
// Skep did not make.
func (s snapshotFile) gaps(prefix string) (all []backupspec.Gap) {
	for _, tag := range s.Tags {
		if text, ok := strings.CutPrefix(tag, prefix); ok && s.ours() {
			all = append(all, backupspec.ParseGap(text))
		}
	}
	return all
}

// series is the snapshots of one volume, the oldest first.
type series []snapshotFile

// last returns the last snapshot that matches, or the zero value.
func (all series) last(matches func(snapshotFile) bool) snapshotFile {
	for _, s := range slices.Backward(all) {
		if matches(s) {
			return s
		}
	}
	return snapshotFile{}
}

func (all series) latest() snapshotFile { return all.last(func(snapshotFile) bool { return true }) }

// judge returns the tags for the next snapshot, which has content. With opts.Accept, a user has declared this snapshot
// to be right: it is not tagged as shrunk, and its gaps become accepted ones.
func (all series) judge(content backupspec.Content, opts Options) (tags []string) {
	baseline := all.last(func(s snapshotFile) bool { return !s.shrunk() })
	if !opts.Accept && content.Shrunk(baseline.content()) {
		tags = append(tags, shrunkTag)
	}
	// Search backwards, because a repository may have snapshots that do not repeat the accepted gaps.
	accepted := all.last(func(s snapshotFile) bool { return len(s.gaps(acceptedTag)) > 0 }).gaps(acceptedTag)
	for _, g := range all.gapsOf(content, opts.Source) {
		switch {
		case g.Among(accepted): // its tag is repeated below
		case opts.Accept:
			accepted = append(accepted, g)
		default:
			tags = append(tags, gapTag+g.String())
		}
	}
	for _, g := range accepted {
		tags = append(tags, acceptedTag+g.String())
	}
	return tags
}

// gapsOf returns the gaps of the next snapshot. src is nil while no task runs, and the snapshot then inherits
// the gaps of the latest one. If it has data, it inherits only the partial gaps, which are about data
// outside the volume.
func (all series) gapsOf(content backupspec.Content, src *backupspec.Source) []backupspec.Gap {
	if src != nil {
		return content.Gaps(*src)
	}
	return slices.DeleteFunc(all.latest().gaps(gapTag), func(g backupspec.Gap) bool { return g.Kind != backupspec.Partial && content.Size > 0 })
}
