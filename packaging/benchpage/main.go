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
	"slices"
)

func main() {
	runs := flag.Int("runs", 3, "how often each benchmark runs")
	again := flag.String("again", "", "run only the benchmarks that match this, and keep the other results")
	flag.Parse()
	if err := run(context.Background(), *runs, *again); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, count int, again string) error {
	if count < 1 {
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
	// A run takes hours, so a benchmark that fails costs only its own rows. The command fails all the same.
	measurePart := func(isReportOnly bool) (runs, error) {
		return measure(ctx, count, func(b benchmark) bool {
			return chosen.MatchString(b.pattern) && slices.Contains(reportOnly(), b) == isReportOnly
		})
	}
	all, manualErr := measurePart(false)
	if again == "" { // the manual need not wait for the rest, nor be lost if that is interrupted
		report, _ := all.report(docker) // it lacks the rest
		if err = writePages(all, report, docker); err != nil {
			log.Print(err)
		}
	}
	all, restErr := measurePart(true)
	report, rowsErr := all.report(docker)
	pagesErr := writePages(all, report, docker)
	if again == "" {
		return errors.Join(manualErr, restErr, rowsErr, pagesErr)
	}
	if errors.Is(pagesErr, errMissing) { // this checkout lacks results of other benchmarks
		pagesErr = writeRows(report)
	}
	return errors.Join(manualErr, restErr, pagesErr)
}

const manualFile = "docs/performance.md"

// writeRows writes an incomplete report, and changes only its rows in the manual.
func writeRows(report string) error {
	page, err := os.ReadFile(manualFile)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(reportFile, []byte(report), 0o644), os.WriteFile(manualFile, []byte(withRowsOf(report, string(page))), 0o644))
}

// writePages writes the report. It changes the manual and the README only if the report has all of their figures.
func writePages(all runs, report, docker string) error {
	if err := os.WriteFile(reportFile, []byte(report), 0o644); err != nil {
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
	return errors.Join(os.WriteFile(manualFile, []byte(text), 0o644), os.WriteFile("README.md", readme, 0o644))
}
