// Package former marks the earlier versions of secrets and configs.
//
// Their data never changes. To give a name other data, one transaction renames the object and creates
// another, so the specs and tasks that refer to the first by its ID keep what they had. The mark is a
// label and no field, because nodes of earlier versions are still sent such an object.
package former

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

const (
	// Label has the name that a former version had.
	Label = "skep.former-version-of"
	// LabelRotate refuses other data for a name if it is false.
	LabelRotate = "skep.rotate"
	// LabelStack has the name of an object's stack.
	LabelStack = "com.docker.stack.namespace"

	maxName = 64
)

// Rename returns the name and labels of an object as a former version. index is unique to this change.
// It leaves its stack, whose removal would otherwise race with that of unused versions.
func Rename(a swarm.Annotations, index uint64) swarm.Annotations {
	suffix := ".v" + strconv.FormatUint(index, 10)
	labels := map[string]string{}
	maps.Copy(labels, a.Labels)
	delete(labels, LabelStack)
	labels[Label] = a.Name
	return swarm.Annotations{Name: a.Name[:min(len(a.Name), maxName-len(suffix))] + suffix, Labels: labels}
}

// Of returns the name that an object is a former version of, or "".
func Of(a swarm.Annotations) string {
	name, i := a.Labels[Label], strings.LastIndex(a.Name, ".v")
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
	value, set := labels[LabelRotate]
	allowed, _ := strconv.ParseBool(value)
	return allowed || !set
}

// CheckLabels refuses the skep labels that a user gives an object, unless it has them already.
func CheckLabels(old, now map[string]string) error {
	for label, value := range now {
		if was, had := old[label]; had && was == value || !strings.HasPrefix(strings.ToLower(label), "skep.") {
			continue
		}
		// Earlier versions took any label, so one that is unlike Skep's own may be the user's.
		likeOurs := slices.ContainsFunc([]string{"skep.rot", "skep.former", "skep.admin-only"}, func(start string) bool { return strings.HasPrefix(strings.ToLower(label), start) })
		if !likeOurs {
			continue
		}
		if label != LabelRotate {
			return fmt.Errorf("label %.100s: unknown: the only one for secrets and configs is %s", label, LabelRotate)
		}
		if _, err := strconv.ParseBool(value); err != nil {
			return fmt.Errorf("label %s: %.100q is neither true nor false", label, value)
		}
	}
	return nil
}
