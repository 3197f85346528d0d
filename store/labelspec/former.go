package labelspec

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// The data of a secret or config never changes. To give a name new data, one transaction renames the object to
// NAME.vINDEX and creates another under the old name. Specs and tasks refer to the renamed object by its ID, and so keep
// their data. That object is called a former version, and has the label [Former].

const (
	// Stack has the name of an object's stack.
	Stack = "com.docker.stack.namespace"

	maxName = 64
)

// RenameFormer returns the name and labels that an object gets when it becomes a former version. index is unique to this
// change. The object leaves its stack, because the removal of the stack would otherwise race with the removal of unused
// versions.
func RenameFormer(a swarm.Annotations, index uint64) swarm.Annotations {
	suffix := ".v" + strconv.FormatUint(index, 10)
	labels := map[string]string{}
	maps.Copy(labels, a.Labels)
	delete(labels, Stack)
	labels[Former] = a.Name
	return swarm.Annotations{Name: a.Name[:min(len(a.Name), maxName-len(suffix))] + suffix, Labels: labels}
}

// FormerOf returns the name of which an object is a former version, or "". The label counts only if the object's name
// has the form that [RenameFormer] gives it.
func FormerOf(a swarm.Annotations) string {
	name := a.Labels[Former]
	i := strings.LastIndex(a.Name, ".v")
	if i <= 0 || !strings.HasPrefix(name, a.Name[:i]) {
		return ""
	}
	if _, err := strconv.ParseUint(a.Name[i+2:], 10, 64); err != nil {
		return ""
	}
	return name
}

// Rotates reports whether the labels of a secret or config allow its data to be replaced. That is the default.
func Rotates(labels map[string]string) bool {
	value, set := labels[Rotate]
	allowed, _ := strconv.ParseBool(value)
	return allowed || !set
}

// CheckPayloadLabels validates the labels that a user gives a secret or config. Of Skep's own labels, a user may set
// only [Rotate]. Labels that are unchanged from old always pass.
func CheckPayloadLabels(old, given map[string]string) error {
	for label, value := range given {
		oldValue, had := old[label]
		unchanged := had && oldValue == value
		lower := strings.ToLower(label)
		if unchanged || !strings.HasPrefix(lower, Prefix) {
			continue
		}
		// Users may have labels of their own with this prefix, so we refuse only Skep's own labels and their likely
		// misspellings.
		reserved := []string{Prefix + "rot", Prefix + "former", AdminOnly}
		likeOurs := slices.ContainsFunc(reserved, func(start string) bool { return strings.HasPrefix(lower, start) })
		if !likeOurs {
			continue
		}
		if label != Rotate {
			return fmt.Errorf("label %.100s: unknown label: the only one supported for secrets and configs is %s", label, Rotate)
		}
		if _, err := strconv.ParseBool(value); err != nil {
			return fmt.Errorf("label %s: %.100q is neither true nor false", label, value)
		}
	}
	return nil
}
