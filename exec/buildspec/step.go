package buildspec

// StepLabel is on the containers that run the steps of a build.
const StepLabel = "skep.build"
