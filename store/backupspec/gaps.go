package backupspec

import (
	"slices"
	"strconv"
	"strings"
)

// A backup can be intact and still lack the service's data: the volume is mounted at the wrong path, or the dump command
// exports an empty database. Nobody would notice before a restore. This file detects such cases, called gaps, so that
// the user is warned and can correct or accept them.

const (
	// freshSize is about the size of a database without rows: PostgreSQL begins with 39 to 47 MiB. A dump is suspect if
	// the volume's bytes beyond freshSize are more than maxRatio times the dump's.
	freshSize = 50 << 20
	maxRatio  = 1000
	// tolerance is the factor by which the ratio may exceed one that a user has accepted before the gap is reported
	// again. A growing log stays within it, but a second database that the dump omits does not.
	tolerance = 10
)

// Gap is a reason to believe that an intact backup lacks the service's data.
type Gap struct {
	Kind GapKind
	// Path is where the service has the data, for [Partial].
	Path string
	// Ratio is how many times larger the volume is than its dump, for [Tiny].
	Ratio int64
}

// GapKind is the kind of a [Gap].
type GapKind string

// The kinds.
const (
	// Partial is for a service that keeps data near the volume's mount point, but outside the volume.
	Partial GapKind = "partial"
	// Empty is for a backup without a byte.
	Empty GapKind = "empty"
	// Tiny is for a dump that is too small for the files of its volume.
	Tiny GapKind = "tiny"
)

// Source describes the volume and the service that are backed up, as seen by the node that has the volume.
type Source struct {
	// Size is the bytes in the volume. It is needed only for a dump.
	Size int64
	// Outside are the paths in the container that have data outside the volume. Each is a gap of kind [Partial].
	Outside []string
}

// Gaps returns the gaps of a backup, the most telling first.
func (c Content) Gaps(src Source) (all []Gap) {
	for _, path := range src.Outside {
		all = append(all, Gap{Kind: Partial, Path: path})
	}
	switch {
	case c.Size == 0 && !c.Dump:
		all = append(all, Gap{Kind: Empty})
	case c.Dump && (src.Size-freshSize)/maxRatio > c.Size:
		all = append(all, Gap{Kind: Tiny, Ratio: src.Size / max(c.Size, 1)})
	}
	return all
}

// Among reports whether g is one of the gaps that a user has accepted.
func (g Gap) Among(accepted []Gap) bool {
	return slices.ContainsFunc(accepted, func(a Gap) bool {
		sameGap := a.Kind == g.Kind && a.Path == g.Path
		withinTolerance := g.Ratio/tolerance <= a.Ratio
		return sameGap && withinTolerance
	})
}

// String returns the form in which repositories store a gap: its kind, and its path or ratio.
func (g Gap) String() string {
	if g.Ratio != 0 {
		return string(g.Kind) + ":" + strconv.FormatInt(g.Ratio, 10)
	}
	return strings.TrimSuffix(string(g.Kind)+":"+g.Path, ":")
}

// ParseGap is the inverse of [Gap.String].
func ParseGap(text string) Gap {
	kind, rest, _ := strings.Cut(text, ":")
	if ratio, err := strconv.ParseInt(rest, 10, 64); err == nil {
		return Gap{Kind: GapKind(kind), Ratio: ratio}
	}
	return Gap{Kind: GapKind(kind), Path: rest}
}
