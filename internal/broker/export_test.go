package broker

const MaxReadBytes = maxReadBytes
