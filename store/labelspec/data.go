package labelspec

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
)

// DataAnywhere parses the label [Anywhere] of a service, which lists the local data that does not tie its tasks to a
// node. The returned function reports whether the list covers a volume name or a path. A listed directory covers
// everything below it, and a stack's volume may be listed without the stack's prefix, as in the Compose file.
func DataAnywhere(labels map[string]string) func(name string) bool {
	return listedData(labels, Anywhere)
}

// DataShared is [DataAnywhere] for the data to which several tasks may write: that of [Shared], and that of [Anywhere].
func DataShared(labels map[string]string) func(name string) bool {
	isShared, isAnywhere := listedData(labels, Shared), listedData(labels, Anywhere)
	return func(name string) bool { return isShared(name) || isAnywhere(name) }
}

func listedData(labels map[string]string, label string) func(name string) bool {
	items, _ := List(labels[label]) // the API refuses a wrong list
	stack := labels["com.docker.stack.namespace"]
	return func(name string) bool {
		return slices.ContainsFunc(items, func(item string) bool {
			if path.IsAbs(item) {
				return strings.HasPrefix(name+"/", strings.TrimSuffix(path.Clean(item), "/")+"/")
			}
			return name == item || stack != "" && name == stack+"_"+item
		})
	}
}

// DescribeData returns "volume NAME" for the name of a volume, and "directory PATH" for a path.
func DescribeData(name string) string {
	if path.IsAbs(name) {
		return "directory " + name
	}
	return "volume " + name
}

// AnonymousOf parses the label [Anonymous] of a volume. Without it, both results are empty.
func AnonymousOf(labels map[string]string) (service, target string) {
	service, target, _ = strings.Cut(labels[Anonymous], ":")
	return service, target
}

// AddAnywhere returns the label [Anywhere] as KEY=VALUE, with one more volume or path than it has in labels.
func AddAnywhere(labels map[string]string, name string) string {
	return withItem(labels, Anywhere, name)
}

// AddShared is [AddAnywhere] for [Shared].
func AddShared(labels map[string]string, name string) string { return withItem(labels, Shared, name) }

func withItem(labels map[string]string, label, name string) string {
	items, _ := List(labels[label]) // the API refuses a wrong list
	items = append(items, name)
	if hasComma := strings.Contains(strings.Join(items, ""), ","); hasComma {
		array, _ := json.Marshal(items) // strings always encode
		return label + "=" + string(array)
	}
	return label + "=" + strings.Join(items, ",")
}
