package cluster

// RetryAdminCall is exported because package retrytest imports this one.
var RetryAdminCall = (*Router).retryCoordinator
