package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// outputs holds the test programs and what they printed.
const outputs = "bin/bench"

// benchmark is one call of a package's test program.
type benchmark struct{ pkg, pattern, time string }

// repeated are in each run. Those that are compared follow each other.
func repeated() []benchmark {
	return []benchmark{
		{"exec/containers", "^BenchmarkStart$", "20x"},
		{"appliance/e2e/swarmtest", "^BenchmarkEngine$", "1x"},
		{"appliance/e2e/swarmtest", "^BenchmarkFullNode$", "1x"},
		{"appliance/e2e/swarmtest", "^Benchmark(Boot|Version|NodeFile|Startup|RunOnOwnBridge)$", "15x"},
		{"appliance/e2e/swarmtest", "^BenchmarkMetrics$", "100x"},
		{"store/replica", "^BenchmarkPropose$/^(disk|members=3|bare)$", "500ms"},
		{"store/replica", "^BenchmarkServed$", "500ms"},
		{"appliance/e2e/swarmtest", "^BenchmarkCommits$", "1s"},
		{"appliance/e2e/swarmtest", "^Benchmark(WorkerLost|IdleManagers)$", "1x"},
		{"store/replica", "^BenchmarkIdleBare$", "1x"},
		{"appliance/manager/forecast", "^BenchmarkIfLost$", "5x"},
		{"appliance/manager/scheduler", "^BenchmarkPlan$//^services=(10|50)$", "1s"},
		{"store", "^BenchmarkBareTask$|^BenchmarkSnapshot$/^tasks=100000?$", "1x"},
		{"appliance/manager/dispatcher", "^BenchmarkAssign$/^agents=10000$", "2x"},
		{"appliance/wire/control", "^BenchmarkIdle$", "1x"},
		{"appliance/wire/control", "^BenchmarkIdleHTTP2$", "1x"},
		{"appliance/manager/ca", "^BenchmarkRenew$", "1s"},
		{"appliance/manager", "^BenchmarkNetworkPush$/^agents=50$", "30x"},
		{"exec/restic", "^Benchmark(Backup|Restore)$", "1x"},
		{"net/overlay", "^BenchmarkThroughput$", "1x"},
		{"appliance/e2e/tunneltest", "^BenchmarkTunnel$", "1x"},
		{"appliance/e2e/swarmtest", "^BenchmarkMesh$", "6x"},
		{"net/proxy/process", "^BenchmarkProxy(Websockets)?$", "1x"},
		{"exec/treesync", "^BenchmarkTransfer$/^files=10000$", "1x"},
	}
}

// single are only in the first run, because they take long or repeat themselves.
func single() []benchmark {
	return []benchmark{
		{"appliance/e2e/swarmtest", "^BenchmarkBuild$/^run$", "5x"},
		{"appliance/e2e/swarmtest", "^BenchmarkRebuild$", "7x"},
		{"appliance/e2e/swarmtest", "^BenchmarkImages$", "1x"},
		{"appliance/e2e/swarmtest", "^BenchmarkCachedBuild$", "7x"},
		{"appliance/e2e/swarmtest", "^BenchmarkDeploy$", "1x"},
		{"appliance/e2e/swarmtest", "^BenchmarkFolderEdit$", "1x"},
		{"appliance/e2e/swarmtest", "^Benchmark(UnchangedContext|ManyServices)$", "1x"},
		{"appliance/e2e/setuptest", "^BenchmarkSetup$", "5x"},
		{"admin/dashboard", "^BenchmarkChart$", "10x"},
		{"appliance/e2e/swarmtest", "^Benchmark(LeaderLost|BusyManagers|ChangesUnderLoad)$", "1x"},
		{"appliance/e2e/swarmtest", "^BenchmarkAddressLost$", "3x"},
		{"appliance/e2e/sitetest", "^BenchmarkNewRoute$", "15x"},
		{"appliance/e2e/sitetest", "^Benchmark(SiteChanges|OnlyTask)$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolumePause$/^1GB$", "3x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolume(Failover|Commits|Space)$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolume(BackupSpace|IdleSpace|DefaultCopy)$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolumeReboot$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolumeDatabase$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolumeLoss$", "1x"},
		{"appliance/e2e/historytest", "^BenchmarkHistory(Recording|Series)$", "1x"},
		{"appliance/e2e/growthtest", "^BenchmarkGrowth$//^tasks=100000?$", "1x"},
		{"appliance/e2e/growthtest", "^BenchmarkGrowth$//^tasks=1000000$", "1x"},
	}
}

// reportOnly are like [single], but the manual has none of their figures.
func reportOnly() []benchmark {
	return []benchmark{
		{"admin/dashboard", "^Benchmark(FirstPicture|Watching)$", "5s"},
		{"exec/restic", "^BenchmarkMemory$", "1x"},
		{"packaging/boottest", "^BenchmarkImage$", "1x"},
		{"appliance/e2e/swarmtest", "^BenchmarkEndpointProgrammed$", "20x"},
		{"appliance/manager/scheduler", "^BenchmarkPlan$///^tasks=1000000$", "5x"},
		{"store", "^BenchmarkSnapshot$/^tasks=1000000$", "1x"},
		{"appliance/manager/ca", "^BenchmarkRotation$", "1x"},
		{"exec/treesync", "^BenchmarkMemory$/^files=1000000$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolumeIO$", "30x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolume(Copy|SmallFiles)$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolumePause$/^10GB$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkVolumeMemory$", "1x"},
		{"appliance/e2e/migratetest", "^BenchmarkMigratePause$", "1x"},
		{"appliance/e2e/volumetest", "^BenchmarkPatroni$", "1x"},
	}
}

// measure runs the chosen benchmarks, and reads the last output of the others. It goes on
// after a failure, so that only that benchmark has to run again.
func measure(ctx context.Context, count int, isChosen func(benchmark) bool) (all runs, failed error) {
	for run := range count {
		list, r := repeated(), results{}
		if run == 0 {
			list = slices.Concat(list, single(), reportOnly())
		}
		for _, b := range list {
			file := filepath.Join(outputs, b.pkg, fmt.Sprint(url.PathEscape(b.pattern), ".", run))
			if isChosen(b) {
				failed = errors.Join(failed, b.run(ctx, file))
			}
			out, err := os.ReadFile(file)
			if !errors.Is(err, os.ErrNotExist) { // the report names the rows that lack results
				failed = errors.Join(failed, err)
			}
			maps.Copy(r, parse(string(out)))
		}
		all = append(all, r)
	}
	return all, failed
}

func (b benchmark) run(ctx context.Context, file string) error {
	program, err := filepath.Abs(filepath.Join(outputs, b.pkg, "test"))
	if err != nil {
		return err
	}
	tags, err := os.ReadFile("packaging/scripts/tags")
	if err != nil {
		return err
	}
	build := exec.CommandContext(ctx, "go", "test", "-vet=off", "-tags", strings.TrimSpace(string(tags)), "-c", "-o", program, "./"+b.pkg)
	build.Stderr = os.Stderr
	if err = build.Run(); err != nil { // which does nothing the second time
		return fmt.Errorf("build the tests of %s: %w", b.pkg, err)
	}
	cmd := exec.CommandContext(ctx, program, "-test.run", "^$", "-test.bench", b.pattern, "-test.benchtime", b.time)
	cmd.Dir = b.pkg
	began := time.Now()
	out, err := cmd.CombinedOutput()
	log.Printf("%s %s: %.0f s", b.pkg, b.pattern, time.Since(began).Seconds())
	if err != nil {
		err = fmt.Errorf("%w: see %s", err, file)
	}
	return errors.Join(err, os.WriteFile(file, out, 0o644))
}
