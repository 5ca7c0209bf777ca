#include "core/base/error_kinds.h"

#include <algorithm>
#include <array>

namespace tideline {
namespace {

enum ErrorKind : unsigned {
  kDenial = 1U << 0U,
  kUnreachable = 1U << 1U,
  kOffline = 1U << 2U,
  kTemporary = 1U << 3U,
  kPermanent = 1U << 4U,
  kOutage = 1U << 5U,
  kRouteFailure = 1U << 6U,
  kLostPlan = 1U << 7U,
};

// A reason's row adds to the kinds of the error's code, and replaces its exit code and status unless they are 0.
template <class Key>
struct Meaning {
  Key key;
  std::string_view name;
  int exit_code = 0;
  int http_status = 0;
  unsigned kinds = 0;
};

constexpr auto kCodeMeanings = std::to_array<Meaning<ErrorCode>>({
    {ErrorCode::kInternal, "INTERNAL", kExitFailure, 500},
    {ErrorCode::kInvalidArgument, "INVALID_ARGUMENT", kExitBadInput, 400, kPermanent},
    {ErrorCode::kUnsupported, "UNSUPPORTED", kExitBadInput, 400, kPermanent},
    // Also the code of a damaged image, which would fail on every route.
    {ErrorCode::kCorrupt, "CORRUPT", kExitBadInput, 400},
    // A node has restarted, or its host name does not resolve yet.
    {ErrorCode::kNotFound, "NOT_FOUND", kExitBadInput, 404, kTemporary | kOutage | kRouteFailure | kLostPlan},
    {ErrorCode::kInfeasible, "INFEASIBLE", kExitInfeasible, 500},
    {ErrorCode::kOverloaded, "OVERLOADED", kExitResourceLimit, 503, kTemporary | kOutage},
    {ErrorCode::kDisconnected, "DISCONNECTED", kExitUnreachable, 503,
     kUnreachable | kOffline | kTemporary | kOutage | kRouteFailure | kLostPlan},
    {ErrorCode::kDeadlineExceeded, "DEADLINE_EXCEEDED", kExitUnreachable, 504, kUnreachable | kOffline | kTemporary | kOutage},
    // A node has denied this process, which is no fault of the HTTP client.
    {ErrorCode::kUnauthenticated, "UNAUTHENTICATED", kExitDenied, 500, kDenial | kOffline | kOutage | kRouteFailure | kLostPlan},
    {ErrorCode::kPermissionDenied, "PERMISSION_DENIED", kExitDenied, 500, kDenial | kOutage | kLostPlan},
    // A node that shuts down cancels its requests.
    {ErrorCode::kCancelled, "CANCELLED", kExitInterrupted, 503, kOutage | kRouteFailure},
});

constexpr auto kReasonMeanings = std::to_array<Meaning<ErrorReason>>({
    {ErrorReason::kNone, ""},
    {ErrorReason::kOtherVersion, "other_version", kExitUnreachable, 503},
    {ErrorReason::kMissingFeature, "missing_feature", 0, 500},
    {ErrorReason::kDraining, "draining", 0, 0, kRouteFailure},
    {ErrorReason::kVideoGap, "video_gap"},
    {ErrorReason::kLostTiles, "lost_tiles", 0, 503, kOutage},
    {ErrorReason::kLostOnNode, "lost_on_node", 0, 503},
    {ErrorReason::kWrongAddress, "wrong_address", 0, 503},
    {ErrorReason::kWrongCertificate, "wrong_certificate"},
    {ErrorReason::kBadReply, "bad_reply", 0, 500},
    {ErrorReason::kMemoryLimit, "memory_limit"},
    {ErrorReason::kConnectionQuota, "connection_quota"},
    {ErrorReason::kNextNotAllowed, "next_not_allowed"},
    {ErrorReason::kFilterRefused, "filter_refused"},
    {ErrorReason::kDroppedFrame, "dropped_frame"},
    {ErrorReason::kShed, "shed", 0, 503},
    {ErrorReason::kShareRefused, "share_refused"},
    {ErrorReason::kUploadsBusy, "uploads_busy"},
    {ErrorReason::kStoreFull, "store_full"},
    {ErrorReason::kOpenFileLimit, "open_file_limit"},
    {ErrorReason::kSampleMissing, "sample_missing"},
    {ErrorReason::kModelUnusable, "model_unusable"},
    {ErrorReason::kBrokerSilent, "broker_silent"},
    {ErrorReason::kCountersHidden, "counters_hidden"},
    {ErrorReason::kConflict, "conflict", 0, 409},
    {ErrorReason::kZeroFeature, "zero_feature"},
});

// A number without a row, which only a cast can make, has the first row's meaning.
template <class Key, std::size_t kRows>
const Meaning<Key>& meaning_in(const std::array<Meaning<Key>, kRows>& rows, Key key) {
  const auto* const row = std::ranges::find(rows, key, &Meaning<Key>::key);
  return row == rows.end() ? rows.front() : *row;
}

bool has_kind(const Error& error, ErrorKind kind) {
  return ((meaning_in(kCodeMeanings, error.code).kinds | meaning_in(kReasonMeanings, error.reason).kinds) & kind) != 0;
}

}  // namespace

std::string_view to_string(ErrorCode code) { return meaning_in(kCodeMeanings, code).name; }
std::string_view to_string(ErrorReason reason) { return meaning_in(kReasonMeanings, reason).name; }

std::optional<ErrorCode> error_code_named(std::string_view name) {
  const auto* const row = std::ranges::find(kCodeMeanings, name, &Meaning<ErrorCode>::name);
  return row == kCodeMeanings.end() ? std::nullopt : std::optional(row->key);
}

ErrorReason error_reason_named(std::string_view name) {
  const auto* const row = std::ranges::find(kReasonMeanings, name, &Meaning<ErrorReason>::name);
  return row == kReasonMeanings.end() ? ErrorReason::kNone : row->key;
}

int exit_code_of(const Error& error) {
  const int own = meaning_in(kReasonMeanings, error.reason).exit_code;
  return own != 0 ? own : meaning_in(kCodeMeanings, error.code).exit_code;
}

int http_status_of(const Error& error) {
  const int own = meaning_in(kReasonMeanings, error.reason).http_status;
  return own != 0 ? own : meaning_in(kCodeMeanings, error.code).http_status;
}

bool is_denial(ErrorCode code) { return (meaning_in(kCodeMeanings, code).kinds & kDenial) != 0; }
bool is_unreachable(const Error& error) { return has_kind(error, kUnreachable); }
bool is_offline(const Error& error) { return has_kind(error, kOffline); }
bool is_temporary(const Error& error) { return has_kind(error, kTemporary); }
bool is_permanent(const Error& error) { return has_kind(error, kPermanent); }
bool is_outage(const Error& error) { return has_kind(error, kOutage); }
bool is_route_failure(const Error& error) { return has_kind(error, kRouteFailure); }
bool may_have_lost_plan(const Error& error) { return has_kind(error, kLostPlan); }

}  // namespace tideline
