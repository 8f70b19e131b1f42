package slo

const MaxUnusableTrials = maxUnusableTrials

var RepresentativeTrial = representativeTrial
