package labelspec

// The values of the label [Health], which chooses the effect of a container's health check on its task.
const (
	// HealthEnforce is the default, as in Swarm: a task serves only while it is healthy, and is replaced
	// when it is not.
	HealthEnforce = "enforce"
	// HealthReport is as under Compose: the task's DNS name resolves from its start, and the task is never stopped for
	// being unhealthy.
	HealthReport = "report"
)

// Under [HealthReport], a running task shows its health as one of these texts in the error of its status. The output of
// the check may follow.
const (
	Unchecked = "its container has not passed its health check yet"
	Unhealthy = "its container is unhealthy"
)

// ReportsHealth reports whether the labels of a service ask for [HealthReport].
func ReportsHealth(labels map[string]string) bool { return labels[Health] == HealthReport }
