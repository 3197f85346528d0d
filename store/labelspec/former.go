package labelspec

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

const (
	// Stack has the name of an object's stack.
	Stack = "com.docker.stack.namespace"

	maxName = 64
)

// RenameFormer returns the name and labels of an object as a former version. index is unique to this change.
// It leaves its stack, whose removal would otherwise race with that of unused versions.
func RenameFormer(a swarm.Annotations, index uint64) swarm.Annotations {
	suffix := ".v" + strconv.FormatUint(index, 10)
	labels := map[string]string{}
	maps.Copy(labels, a.Labels)
	delete(labels, Stack)
	labels[Former] = a.Name
	return swarm.Annotations{Name: a.Name[:min(len(a.Name), maxName-len(suffix))] + suffix, Labels: labels}
}

// FormerOf returns the name that an object is a former version of, or "".
func FormerOf(a swarm.Annotations) string {
	name, i := a.Labels[Former], strings.LastIndex(a.Name, ".v")
	if i <= 0 || !strings.HasPrefix(name, a.Name[:i]) {
		return ""
	}
	if _, err := strconv.ParseUint(a.Name[i+2:], 10, 64); err != nil {
		return ""
	}
	return name
}

// Rotates reports whether the labels of an object allow other data for its name.
func Rotates(labels map[string]string) bool {
	value, set := labels[Rotate]
	allowed, _ := strconv.ParseBool(value)
	return allowed || !set
}

// CheckPayloadLabels refuses the skep labels that a user gives an object, unless it has them already.
func CheckPayloadLabels(old, now map[string]string) error {
	for label, value := range now {
		if was, had := old[label]; had && was == value || !strings.HasPrefix(strings.ToLower(label), Prefix) {
			continue
		}
		// Earlier versions took any label, so one that is unlike Skep's own may be the user's.
		likeOurs := slices.ContainsFunc([]string{Prefix + "rot", Prefix + "former", AdminOnly}, func(start string) bool { return strings.HasPrefix(strings.ToLower(label), start) })
		if !likeOurs {
			continue
		}
		if label != Rotate {
			return fmt.Errorf("label %.100s: unknown: the only one for secrets and configs is %s", label, Rotate)
		}
		if _, err := strconv.ParseBool(value); err != nil {
			return fmt.Errorf("label %s: %.100q is neither true nor false", label, value)
		}
	}
	return nil
}
