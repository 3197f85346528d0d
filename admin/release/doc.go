// Package release deploys a stack: it plans the changes, applies them in dependency order, and decides whether the
// deploy succeeded.
//
// Docker's API changes one service at a time and has no notion of a deploy, so a client that disconnects leaves a stack
// half updated, and there is nothing to roll back to. Skep therefore stores each deploy or rollback as a numbered
// release ([object.Release]), with one step for each service.
//
// [Plan] computes the steps. It is a pure function of the last release, the wanted services and a snapshot of the stack
// ([State]). A [Runner] sends each step when it is due, and then watches the tasks until the release has an outcome.
// The leader runs the releases that the swarm stores. To send a step, it takes the step through the pipeline that every
// change of a service passes, so all the usual checks apply (admin/engine/stackapi/send.go).
//
// A runner keeps nothing important in memory: the release records which steps were sent, so a new leader can continue
// it. Each step is sent once, so a release never undoes a rollback or a change that came after it.
//
// These terms are used throughout the package:
//   - The live service is the service as it exists in the swarm now.
//   - A bystander is a service of the stack whose health does not decide the outcome, usually because the release
//     does not change it.
//   - The origin of a rollback is the number of the release that first had its specs.
//   - A recorded release describes a change that was made outside "skep stack deploy" (recorded.go).
//   - The operations of a spec are its replicas, maintenance pages and secret versions. The rest of the spec is its
//     code (operations.go).
//   - A migration is a running job or pre-deploy command that must not be interrupted (migrations.go).
package release
