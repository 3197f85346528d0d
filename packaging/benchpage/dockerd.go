package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
)

// dockerVersion returns the release of the dockerd that the benchmarks compare with, such as 20.10.
func dockerVersion(ctx context.Context) (string, error) {
	cmd := exec.CommandContext(ctx, "sh", "-c", "dockerd --version")
	cmd.Env = append(os.Environ(), "PATH="+os.Getenv("SKEP_DOCKERD_PATH"))
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("ask the dockerd in SKEP_DOCKERD_PATH for its version: %w", err)
	}
	version := regexp.MustCompile(`\d+\.\d+`).Find(out)
	if version == nil {
		return "", fmt.Errorf("dockerd --version printed no version: %q", out)
	}
	return string(version), nil
}
