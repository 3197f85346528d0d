package object

// Some volumes have no name of a user's choice: anonymous ones, and those for a project's directories. The client and the
// managers derive the same names for them.

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

// AnonymousPrefix returns the name of the volumes that keep the anonymous volume of a service at a path, without the slot.
func AnonymousPrefix(service, target string) string {
	return NameForPath(service+"_anon", "."+path.Clean(target))
}

// AnonymousName returns the name of the volume that keeps the anonymous volume of a service with one task.
func AnonymousName(service, target string) string { return AnonymousPrefix(service, target) + ".1" }

// IsAnonymousName reports whether a volume's name starts with an [AnonymousPrefix].
func IsAnonymousName(name string) bool {
	return strings.Contains(name, "_anon.") || strings.Contains(name, "_anon-")
}

// VariesBySlot reports whether a name is a template that gives each slot another one.
func VariesBySlot(name string) bool {
	return strings.Contains(name, "{{") && strings.Contains(name, ".Task.Slot")
}

// HasReplicaVolumes reports whether a service has several replicas, each with a named volume of its own.
func HasReplicaVolumes(spec *swarm.ServiceSpec) bool {
	mode, c := spec.Mode.Replicated, spec.TaskTemplate.ContainerSpec
	if c == nil || mode == nil || mode.Replicas == nil || *mode.Replicas < 2 {
		return false
	}
	return slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool {
		return m.Type == mount.TypeVolume && VariesBySlot(m.Source) && !IsAnonymousName(m.Source)
	})
}

// IsAnonymous reports whether a mount asks for a writable volume without a name. With options of a driver, it may be a
// network share instead.
func IsAnonymous(m mount.Mount) bool {
	return m.Type == mount.TypeVolume && m.Source == "" && !m.ReadOnly && !HasDriverOptions(m)
}

// HasDriverOptions reports whether a mount gives options to the driver of its volume.
func HasDriverOptions(m mount.Mount) bool {
	o := m.VolumeOptions
	return o != nil && o.DriverConfig != nil && len(o.DriverConfig.Options) > 0
}

var (
	plainKey = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\.(/[\w-]+)*$`) })
	notPlain = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[^\w-]+`) })
)

// NameForPath returns the name of the volume that stands for a path: prefix.data.db for ./data/db. If that form would
// be ambiguous or too long, the name also has a hash of the path, so that different paths get different names.
func NameForPath(prefix, key string) string {
	const longest = 100
	words := strings.TrimRight("."+strings.Trim(notPlain().ReplaceAllString(key, "."), "."), ".")
	if plainKey().MatchString(key) && len(words) <= longest {
		return prefix + words
	}
	return fmt.Sprintf("%s-%.4x%s", prefix, sha256.Sum256([]byte(key)), words[:min(len(words), longest)])
}
