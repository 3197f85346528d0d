package ruletest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"skep/appliance/e2e/walktest/model"
)

const (
	deployLine       = "skep stack deploy shop"
	maintenanceLabel = "skep.http.maintenance"
	maintenanceText  = "back-soon"
	blogPort         = 9001
	blogPath         = "/cgi-bin/blog"
	// temptation is how long a migration goes on once a second release waits for it.
	temptation = 3 * time.Second
)

// operator turns the model's steps into commands.
type operator struct {
	Config
	world World
	seen  *observer
	// clones counts the checkouts that the operator has left.
	clones int
}

func (op *operator) laptop() string {
	return filepath.Join(op.Checkouts, fmt.Sprint("laptop", op.clones))
}

func (op *operator) checkout(f model.Files) checkout {
	return checkout{Files: f, Shared: op.Shared, Folders: op.Folders}
}

// take takes a step from the state s. It returns the commands whose exit codes the model predicts.
func (op *operator) take(ctx context.Context, step model.Step, s model.State) ([]*command, error) {
	next := op.checkout(model.Files{Version: s.Commits + 1, Bad: step == model.Bad || step == model.DockerBad})
	last := op.checkout(s.Checkout)
	dir, line := op.laptop(), deployLine
	var err error
	switch step {
	case model.Deploy, model.Bad:
		err = next.write(dir)
	case model.Refused, model.Partial:
		err = next.write(dir)
		if step == model.Partial {
			line = "skep stack deploy --atomic=false shop"
		}
		op.world.Refuse(s.RegistryMayRefuse())
		defer op.world.Refuse(false)
	case model.Again:
		err = last.write(dir)
	case model.Clone:
		op.clones++
		dir = op.laptop()
		err = last.write(dir)
	case model.BareClone:
		last.bare = true
		dir = filepath.Join(op.Checkouts, "bare")
		err = last.write(dir)
	case model.Docker, model.DockerBad:
		dir = filepath.Join(op.Checkouts, "ci")
		err = op.buildInCI(ctx, dir, next)
		line = "docker stack deploy --detach -c ci.yml shop"
	case model.Late:
		return op.deployFused(ctx, next, s.Fuses+1)
	case model.LateSetting:
		return op.deployFused(ctx, last, s.Fuses+1)
	case model.Two:
		return op.deployTwo(ctx, next)
	case model.Interrupt:
		return nil, op.interrupt(ctx, next)
	case model.Rollback:
		line = "skep stack rollback shop"
	case model.Restart:
		line = "skep service update --detach --force shop_web"
	case model.Scale:
		web, worker := s.Scaled()
		line = fmt.Sprintf("skep service scale --detach shop_web=%d shop_worker=%d", web, worker)
	case model.Maintenance:
		line = "skep service update --detach " + toggleMaintenance(s) + " shop_web"
	case model.Rotate:
		err = os.WriteFile(filepath.Join(dir, "new-password"), []byte(strconv.Itoa(s.Rotations+1)), 0o600)
		line = fmt.Sprintf("skep secret update --detach=%t shop_password new-password", s.Web.Crashes) // it would wait until web runs
	case model.Remove:
		line = "skep stack rm shop"
	case model.MoveTag:
		op.world.Publish(s.Tag + 1)
		return nil, nil
	case model.Upload, model.Customise:
		_, err = op.world.Visit(blogPort, blogPath+"?"+string(step))
		return nil, err
	}
	if err != nil {
		return nil, err
	}
	return []*command{op.run(ctx, dir, line)}, nil
}

func toggleMaintenance(s model.State) string {
	if s.Maintenance {
		return "--label-rm " + maintenanceLabel
	}
	return "--label-add " + maintenanceLabel + "=" + maintenanceText
}

func (op *operator) buildInCI(ctx context.Context, dir string, c checkout) error {
	if err := c.write(dir); err != nil {
		return err
	}
	if !op.run(ctx, dir, "skep build --tag "+c.ImageOfCI()+" app").succeeded {
		return errors.New("the build has failed")
	}
	return nil
}

// deployFused deploys a checkout with a fuse, and blows that once the deploy has succeeded and visitors get its version.
// It returns when the leader has noticed.
func (op *operator) deployFused(ctx context.Context, c checkout, fuse int) ([]*command, error) {
	c.Fuse = fmt.Sprint("fuse-", fuse)
	if err := c.write(op.laptop()); err != nil {
		return nil, err
	}
	typed := []*command{op.run(ctx, op.laptop(), deployLine)}
	if !typed[0].succeeded {
		return typed, nil
	}
	deployed := model.State{Stack: model.Stack{Web: model.Service{Version: c.Version, Replicas: model.WebReplicas}}}
	if err := op.await(settleTime, func() error { return op.seen.checkSite(deployed) }); err != nil {
		return nil, err
	}
	return typed, op.seen.awaitFailure(ctx, func() error { return os.WriteFile(filepath.Join(op.Shared, c.Fuse), nil, 0o644) })
}

// duringMigration deploys a checkout, and keeps its migration running while it calls f. It returns the ended deploy.
func (op *operator) duringMigration(ctx context.Context, c checkout, f func(deploy *command) error) (*command, error) {
	hold := filepath.Join(op.Shared, fmt.Sprint("hold-", c.Version))
	if err := errors.Join(os.WriteFile(hold, nil, 0o644), c.write(op.laptop())); err != nil {
		return nil, err
	}
	deploy := op.start(ctx, op.laptop(), deployLine)
	err := errors.New("the deploy has ended before its migration began")
	if op.awaitDuring(deploy, func() bool { return slices.Contains(op.seen.listen(), fmt.Sprint("begins ", c.Version)) }) {
		err = f(deploy)
	}
	err = errors.Join(err, os.Remove(hold))
	return op.finish(deploy), err
}

// awaitDuring reports whether a condition comes true before a command ends.
func (op *operator) awaitDuring(c *command, condition func() bool) bool {
	for !c.hasEnded() && !condition() {
		time.Sleep(op.Poll)
	}
	return condition()
}

func (op *operator) interrupt(ctx context.Context, c checkout) error {
	_, err := op.duringMigration(ctx, c, func(deploy *command) error {
		deploy.kill()
		<-deploy.ended
		return nil
	})
	return err
}

// stopJobs is the option that ends the migration on purpose, which a waiting release prints (rule 8).
const stopJobs = "--stop-jobs"

func (op *operator) deployTwo(ctx context.Context, c checkout) ([]*command, error) {
	var second *command
	first, err := op.duringMigration(ctx, c, func(*command) error {
		later := op.checkout(model.Files{Version: c.Version + 1})
		if err := later.write(op.laptop()); err != nil {
			return err
		}
		second = op.start(ctx, op.laptop(), deployLine)
		if !op.awaitDuring(second, func() bool { return strings.Contains(second.output(), stopJobs) }) {
			return fmt.Errorf("the second deploy has not said that it waits, and the migrations have reported %q", op.seen.listen())
		}
		time.Sleep(temptation)
		return nil
	})
	if second != nil {
		op.finish(second)
	}
	return []*command{first, second}, err
}
