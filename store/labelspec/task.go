package labelspec

import "strings"

// TaskOf returns the ID of a container's task, or "" if the container is a user's own. Docker's label alone does not
// say so: an image that was committed from a task's container passes it on. So one of the container's names must also
// end with the ID.
func TaskOf(labels map[string]string, names ...string) string {
	id := labels["com.docker.swarm.task.id"]
	for _, name := range names {
		if strings.HasSuffix(name, "."+id) {
			return id
		}
	}
	return ""
}
