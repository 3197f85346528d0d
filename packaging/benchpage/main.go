// Benchpage runs the benchmarks that have a target and writes docs/performance.md.
// `make bench` runs it at the top of the tree.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"runtime"
	"strings"
)

func main() {
	runs := flag.Int("runs", 5, "how often each benchmark runs")
	flag.Parse()
	if err := run(context.Background(), *runs); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, runs int) error {
	if runs < 1 {
		return errors.New("-runs must be 1 or more")
	}
	var rows strings.Builder
	for _, b := range benchmarks() {
		var all []results
		for range runs {
			r, err := b.run(ctx)
			if err != nil {
				return err
			}
			all = append(all, r)
		}
		for _, m := range b.metrics {
			row, err := m.row(all)
			if err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
			rows.WriteString(row)
		}
	}
	return os.WriteFile("docs/performance.md", fmt.Appendf(nil, page, runtime.NumCPU(), runtime.GOARCH, runs, &rows), 0o644)
}

// run runs the benchmark once, with its peers.
func (b benchmark) run(ctx context.Context) (results, error) {
	out, err := exec.CommandContext(ctx, "go", "test", "-vet=off", "-tags", "seccomp netgo osusergo",
		"-run", "^$", "-bench", b.pattern, "-benchtime", b.time, "./"+b.pkg).CombinedOutput()
	log.Printf("%s %s\n%s", b.pkg, b.pattern, out)
	if err != nil {
		return nil, fmt.Errorf("run %s of %s: %w", b.pattern, b.pkg, err)
	}
	return parse(string(out)), nil
}
