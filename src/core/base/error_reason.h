// ErrorReason: what exactly has failed, where a caller reacts to more than the code (docs/internals/errors.md).
#pragma once

#include <cstdint>

#include "core/base/result.h"

namespace tideline {

// The numbers are neither stored nor sent. A reason leaves its process only if error_phrases.cpp has a phrase for it.
enum class ErrorReason : std::uint16_t {
  kNone,

  // These reasons have a phrase.
  kDraining,         // The node is shutting down and accepts no new work.
  kVideoGap,         // The H.264 decoder has lost the stream. The request can be sent again, and is then a key frame.
  kLostTiles,        // A tile to merge is no longer stored. The code kNotFound would mean a lost plan.
  kLostOnNode,       // The node no longer has what it was given, such as a measurement.
  kMemoryLimit,      // A model or a measurement has reached its memory limit.
  kConnectionQuota,  // The caller's identity has all the connections that the node allows it.
  kNextNotAllowed,   // The node may not call the next node at the given address.
  kFilterRefused,    // The node cannot run the task's filter model.
  kNodeTooOld,       // A node lacks a feature; too_old_among() says which node.
  kDroppedFrame,     // The frame has given way to others, which does not count as a failure.
  kShed,             // A full engine has not started the request, which would have timed out.
  kShareRefused,     // Other tasks have reserved too much of the node's engine or link.
  kUploadsBusy,      // The node, or the caller's quota there, allows no further upload at the same time.
  kStoreFull,        // The node's disk, or the caller's quota there, has no room for a segment.

  // These reasons are refusals by earlier releases, which lack a feature.
  kUnknownJpegCodec,
  kUnknownRangeCoder,
  kUnknownSegmentSetting,
  kUnknownOutputSetting,
  kUnknownInputHeight,
  kUnknownNoise,
  kUnknownStringType,
  kUnknownTensorSize,
  kUnknownReload,

  // These reasons stay in their process.
  kReportedByNode,    // Another node has sent the error, without a more specific reason. The message holds no address.
  kPeerFailed,        // The connection to a node has failed, and the message already names that node.
  kWrongCertificate,  // The certificate is valid, but belongs to another node.
  kOpenFileLimit,     // This process has reached its limit of open files.
  kSampleMissing,     // The model cannot be loaded without a sample image.
  kModelUnusable,     // A model of a fleet cannot be loaded, whichever task uses it.
  kBrokerSilent,      // The MQTT broker has not responded in time.
  kCountersHidden,    // The host has energy counters, but this user may not read them.
};

}  // namespace tideline
