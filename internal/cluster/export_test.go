package cluster

// RetryUnlessDamaged is exported because package retrytest imports this one.
var RetryUnlessDamaged = (*Router).retryUnlessDamaged
