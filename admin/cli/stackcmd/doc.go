// Package stackcmd implements skep stack. It extends Docker's "stack deploy" and "stack config" to read the Compose
// Specification, and adds diff, history, rollback, logs and run.
//
// A deployment reads and checks the project (prepare.go), builds its images, and uploads its networks, secrets and
// configs. It then submits the services as a release: a numbered change of the whole stack, which the swarm's leader
// runs (submit.go). The command only shows the progress (follow.go). For a server that is not Skep, it runs Docker's
// own command.
//
// The files build.go and build_inputs.go add --secret and --build-context to docker's build command for the classic
// builder. The flags have the forms of buildx. A build without them sends Docker's own request.
package stackcmd
