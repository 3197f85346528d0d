package labelspec

// The values of [Health].
const (
	// HealthEnforce is the default, as in Swarm: a task serves only while it is healthy, and is replaced
	// when it is not.
	HealthEnforce = "enforce"
	// HealthReport is as under Compose: a task has its name from its start, and is never stopped for
	// its health.
	HealthReport = "report"
)

// What the error of a running task says under [HealthReport]. The check's output may follow.
const (
	Unchecked = "its container has not passed its health check yet"
	Unhealthy = "its container is unhealthy"
)

// ReportsHealth reports whether the labels of a service ask for [HealthReport].
func ReportsHealth(labels map[string]string) bool { return labels[Health] == HealthReport }
