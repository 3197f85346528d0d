module github.com/moby/swarmkit/v2

go 1.27.0
