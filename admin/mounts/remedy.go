package mounts

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"skep/store/object"
)

// A bind mount gets no edits from other computers, and ties its service to the nodes that have the path. One line under
// x-skep ends both. This file writes that line.

// plainKey matches a path that needs no quotes in YAML.
var plainKey = regexp.MustCompile(`^[\w./~-]+$`)

// IsOnNodes reports whether the mount is a bind mount of a path that exists.
func (m *Path) IsOnNodes() bool { return m.As == object.MountBind && !m.isEmpty() }

// StopsBeingBound reports whether read-only files take the place of a running service's bind mount.
func (m *Path) StopsBeingBound() bool { return m.As == object.MountFiles && m.isBound() }

// BecomesVolume reports whether a volume takes the place of a running service's writable bind mount.
func (m *Path) BecomesVolume() bool {
	return m.isBound() && !m.running.ReadOnly && m.Folder != nil && !m.Folder.Local
}

func overlap(a, b string) bool { return Within(a, b) || Within(b, a) }

// Writes reports whether a service may write to a path of the checkout, or to a part of it.
func (p Plan) Writes(source string) bool {
	return slices.ContainsFunc(p.Paths, func(m *Path) bool { return !m.ReadOnly && m.As != object.MountFiles && overlap(m.Source, source) })
}

// Remedy returns the sentence that says how a bind mount gets the edits of every deploy. Its line covers all of the
// project's bind mounts with files, so that it is pasted once.
func (p Plan) Remedy(in Input, m *Path) string {
	if m.chosen != "" {
		return fmt.Sprintf("To upload it with each deploy instead, write '%s' under x-skep", p.setting(m))
	}
	var settings []string
	needsAdmin := false
	for _, other := range p.Paths {
		setting := p.setting(other)
		isUndecided := other.IsOnNodes() && other.chosen == "" && other.Here.HasFiles()
		if isUndecided && !slices.Contains(settings, setting) {
			settings = append(settings, setting)
			needsAdmin = needsAdmin || p.uploadedKind(other) == object.MountVolume
		}
	}
	how := fmt.Sprintf("add the line 'x-skep: {%s}' to the Compose file", strings.Join(settings, ", "))
	if len(in.Project.Folders) > 0 { // YAML allows a key once
		how = fmt.Sprintf("add '%s' under x-skep", strings.Join(settings, "' and '"))
	}
	if needsAdmin && in.Swarm.Restricted {
		how += ", and deploy once as an admin"
	}
	return "To upload it with each deploy instead, " + how
}

// setting returns the entry under x-skep that uploads a path.
func (p Plan) setting(m *Path) string {
	key := m.Key
	if !plainKey.MatchString(key) {
		key = strconv.Quote(key)
	}
	return fmt.Sprintf("%s: {as: %s}", key, p.uploadedKind(m))
}

// uploadedKind returns the kind that loses nothing of a path. That is a volume wherever a task may have written,
// because a new volume gets the node's files. A global service can have no such volume.
func (p Plan) uploadedKind(m *Path) object.MountKind {
	writesThere := func(other *Path) bool {
		return Within(m.Source, other.Source) && !other.ReadOnly && other.As != object.MountFiles && !isGlobal(other.Service)
	}
	if slices.ContainsFunc(p.Paths, writesThere) {
		return object.MountVolume
	}
	return object.MountFiles
}
