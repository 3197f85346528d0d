package proxy

import (
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// maxDecodings is how often the programs behind the proxy are expected to decode a path, at most.
const maxDecodings = 3

// match returns the route of a path as the client has spelt it, and the path for the backend. The route
// is nil if there is none, and if the path is ambiguous.
//
// The backend gets the route's own spelling of the prefix, and the rest with its escapes. A path is
// ambiguous if a lenient backend could take it to leave the route, or to enter a guarded one.
func (s *site) match(path string) (r *route, forward string, ambiguous bool) {
	path = resolveDots(path)
	for _, candidate := range s.routes {
		rest, ok := cutSegments(path, candidate.segments)
		switch {
		case !ok:
			continue
		case s.ambiguous(candidate, rest):
			return nil, "", true
		case len(candidate.segments) == 0:
			return candidate, path, false
		case candidate.Strip:
			return candidate, "/" + strings.TrimLeft(rest, "/"), false
		default:
			return candidate, candidate.Path + rest, false
		}
	}
	return nil, "", false
}

// resolveDots removes the segments "." and "..", and all but one of the slashes at the start.
func resolveDots(path string) string {
	if !strings.HasPrefix(path, "//") && !strings.Contains(path, "/.") && !strings.Contains(path, "/%2") {
		return path
	}
	var kept []string
	directory := false
	for segment := range strings.SplitSeq(path[1:], "/") {
		up := spells(segment, "..")
		directory = up || spells(segment, ".")
		if up && len(kept) > 0 {
			kept = kept[:len(kept)-1]
		} else if !directory {
			kept = append(kept, segment)
		}
	}
	if directory {
		kept = append(kept, "")
	}
	return "/" + strings.TrimLeft(strings.Join(kept, "/"), "/")
}

// spells reports whether a segment is the given text, with or without escapes.
func spells(segment, text string) bool {
	if len(segment) <= len(text) || len(segment) > 3*len(text) {
		return segment == text
	}
	decoded, err := url.PathUnescape(segment)
	return err == nil && decoded == text
}

// cutSegments returns what follows the segments in a path: nothing, or something that begins with a slash.
func cutSegments(path string, segments []string) (rest string, ok bool) {
	for _, want := range segments {
		if path == "" {
			return "", false
		}
		segment, _, _ := strings.Cut(path[1:], "/")
		if !spells(segment, want) {
			return "", false
		}
		path = path[1+len(segment):]
	}
	return path, true
}

// ambiguous judges what follows the prefix of a route.
func (s *site) ambiguous(r *route, rest string) bool {
	// An authorizer has rules for paths, so a way up must not lead out of one that it leaves open.
	confined := len(r.segments) > 0 || r.AuthHost != ""
	if len(s.routes) == 1 && !confined {
		return false // every reading leads to this route
	}
	longer := func(other *route) bool { return len(other.segments) > len(r.segments) && other.guarded() }
	if !strings.ContainsAny(rest, `%\;`) && !strings.Contains(rest, "..") && !slices.ContainsFunc(s.routes, longer) {
		return false
	}
	read, certain, up := lenient(rest)
	if up && confined {
		return true
	}
	read = slices.Concat(r.segments, read)
	return slices.ContainsFunc(s.routes, func(other *route) bool {
		// No way up leaves the root, but it can lead into any other route.
		return (longer(other) || up && other != r) && mayBegin(read, len(r.segments)+certain, other.segments)
	})
}

// mayBegin reports whether a path can begin with a prefix, if each of its segments but the first
// certain ones may be dropped.
func mayBegin(segments []string, certain int, prefix []string) bool {
	for i, segment := range segments {
		if len(prefix) > 0 && alike(segment, prefix[0]) {
			prefix = prefix[1:]
		} else if i < certain {
			break
		}
	}
	return len(prefix) == 0
}

// lenient returns the segments that the most lenient backend finds in a path. It decodes repeatedly,
// takes backslashes for slashes, and ignores parameters and empty segments. All backends find the first
// certain segments. The others depend on the order of those steps, or on a way up.
func lenient(path string) (segments []string, certain int, up bool) {
	certain = math.MaxInt
	for literal := range strings.SplitSeq(path, "/") {
		for range maxDecodings {
			literal = decode(literal)
		}
		literal = strings.ReplaceAll(literal, `\`, "/")
		inParameters := false
		for segment := range strings.SplitSeq(literal, "/") {
			if inParameters { // a backend that removes them before it decodes drops this segment
				certain = min(certain, len(segments))
			}
			inParameters = strings.Contains(segment, ";")
			if end := strings.IndexAny(segment, ";?#\x00"); end >= 0 {
				segment = segment[:end]
			}
			if trim(segment) != "" {
				segments = append(segments, segment)
			} else if strings.Count(segment, ".") > 1 {
				certain, up = 0, true
			}
		}
	}
	return segments, min(certain, len(segments)), up
}

// decode replaces the valid escapes, and leaves the others.
func decode(text string) string {
	if !strings.Contains(text, "%") {
		return text
	}
	decoded := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' && i+2 < len(text) {
			if n, err := strconv.ParseUint(text[i+1:i+3], 16, 8); err == nil {
				c, i = byte(n), i+2
			}
		}
		decoded = append(decoded, c)
	}
	return string(decoded)
}

// trim removes what some file systems and frameworks ignore around a name.
func trim(segment string) string {
	blank := func(c rune) bool { return c < ' ' || unicode.IsSpace(c) }
	return strings.TrimRightFunc(strings.TrimLeftFunc(segment, blank), func(c rune) bool { return c == '.' || blank(c) })
}

func alike(a, b string) bool {
	fold := func(segment string) string { return strings.ToLower(strings.ToUpper(trim(segment))) }
	return fold(a) == fold(b)
}
