package labelspec

import (
	"path"
	"slices"
	"strings"
)

// DataAnywhere returns a function that reports whether [Anywhere] lists a volume or a path. A
// directory stands for all below it, and a stack's volume may be named as in its file.
func DataAnywhere(labels map[string]string) func(name string) bool {
	items, _ := List(labels[Anywhere]) // the API refuses a wrong list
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
