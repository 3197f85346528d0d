package object

import "strings"

// The message of a failed task begins with one of these if it says why the container ended. The
// task's error stays Docker's text, which clients compare.
const (
	LastLogLine       = "last line of its log: "
	HealthCheckOutput = "its health check said: "
)

// IsLastWords reports whether a task's message says why its container ended.
func IsLastWords(message string) bool {
	return strings.HasPrefix(message, LastLogLine) || strings.HasPrefix(message, HealthCheckOutput)
}
