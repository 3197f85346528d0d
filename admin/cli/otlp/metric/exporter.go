// Package otlpmetricgrpc has the names that Docker's command line needs to compile. Skep never turns its
// telemetry on.
package otlpmetricgrpc

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/sdk/metric"
)

// Option is an option of [New].
type Option struct{}

// WithEndpoint returns an option.
func WithEndpoint(string) Option { return Option{} }

// WithInsecure returns an option.
func WithInsecure() Option { return Option{} }

// RetryConfig is the argument of [WithRetry].
type RetryConfig struct{ Enabled bool }

// WithRetry returns an option.
func WithRetry(RetryConfig) Option { return Option{} }

// New always fails.
func New(context.Context, ...Option) (metric.Exporter, error) {
	return nil, errors.New("skep exports no telemetry")
}
