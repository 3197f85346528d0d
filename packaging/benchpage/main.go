// Benchpage runs the benchmarks, and writes bin/bench.md, its extract docs/performance.md, and the figures in README.md.
// `make bench` runs it at the top of the tree.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"os"
	"regexp"
)

func main() {
	runs := flag.Int("runs", 3, "how often each benchmark runs")
	again := flag.String("again", "", "run only the benchmarks that match this, and keep the other results")
	flag.Parse()
	if err := run(context.Background(), *runs, *again); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, runs int, again string) error {
	if runs < 1 {
		return errors.New("-runs must be 1 or more")
	}
	chosen, err := regexp.Compile(again)
	if err != nil {
		return err
	}
	docker, err := dockerVersion(ctx)
	if err != nil {
		return err
	}
	all, err := measure(ctx, runs, chosen)
	if err != nil {
		return err
	}
	report, err := all.report(docker)
	if err != nil {
		return err
	}
	if err = os.WriteFile(reportFile, []byte(report), 0o644); err != nil {
		return err
	}
	text, err := manualPage(report)
	if err != nil {
		return err
	}
	readme, err := os.ReadFile("README.md")
	if err != nil {
		return err
	}
	if readme, err = all.withHeadline(readme, docker); err != nil {
		return err
	}
	return errors.Join(os.WriteFile("docs/performance.md", []byte(text), 0o644), os.WriteFile("README.md", readme, 0o644))
}
