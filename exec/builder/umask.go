package builder

import (
	"archive/tar"
	"slices"
)

// Git stores no modes but the bit x, so the same commit has other modes in a checkout with another umask. A step that
// reads those files would run again, and the new image would restart the service. So the build of a deploy also accepts
// the cached step of a checkout with a usual umask. A mode counts as the umask's if a new file would have got it, so
// a chmod is still an edit.

// lineFor returns the line of a step that reads files. line makes that text, and applies asChecked to each source
// of the context first.
func (s *stage) lineFor(readsContext bool, line func(asChecked umaskChange) (string, error)) (string, error) {
	own := s.req.Deploy.Umask
	asItIs := umaskChange{}
	if !readsContext || s.req.Deploy.ID == "" || s.noCache {
		return line(asItIs)
	}
	// The order is the same for every client, so that they agree if the cache has both. Stricter umasks are not
	// among them, because the tasks may be unable to read such files.
	ownLine := ""
	for _, other := range []int64{0o022, 0o002} {
		text, err := line(umaskChange{own, other})
		if err != nil || slices.ContainsFunc(s.keysOf(text, true), s.cache.has) {
			return text, err
		}
		if other == own {
			ownLine = text
		}
	}
	if ownLine != "" {
		return ownLine, nil
	}
	return line(asItIs)
}

// umaskChange turns the files of a checkout with the umask own into those of a checkout with another.
type umaskChange struct{ own, other int64 }

func (u umaskChange) apply(s source) source {
	return s.edited(func(h *tar.Header) {
		for _, full := range []int64{0o666, 0o777} {
			if h.Mode&0o777 == full&^u.own && h.Typeflag != tar.TypeSymlink {
				h.Mode = h.Mode&^0o777 | full&^u.other
			}
		}
	})
}
