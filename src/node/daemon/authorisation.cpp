#include "node/daemon/authorisation.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "core/base/hash.h"
#include "core/base/name.h"
#include "net/access/account.h"
#include "net/trust/names.h"
#include "net/wire/reserve.h"
#include "node/daemon/options.h"

namespace tideline {
namespace {

// Clients put one of these into HELLO in place of their name. They claim no identity.
constexpr std::array<std::string_view, 2> kClientLabels{"caller", "coordinator"};

Error denied(const std::string& reason) { return {ErrorCode::kPermissionDenied, reason}; }

// The table of permissions: an observer may send these messages, without a payload. All others need role caller or node.
Result<bool> is_open_to_observers(wire::FrameType type, std::span<const std::byte> meta) {
  switch (type) {
    case wire::FrameType::kGetStatus:
    case wire::FrameType::kWatchStatus:
    case wire::FrameType::kSession:
    case wire::FrameType::kGoodbye: return true;
    case wire::FrameType::kPing: {
      TIDELINE_TRY(const auto ping, wire::decode<wire::Ping>(meta, 0));
      return ping.reply_bytes == 0;
    }
    case wire::FrameType::kForward: {
      TIDELINE_TRY(const auto forward, wire::decode<wire::Forward>(meta, 0));
      return is_open_to_observers(forward.inner, forward.meta);
    }
    default: return false;
  }
}

// A site runs its own models here. It forwards nothing, and has no streams, training workers or private inference.
// READ_STREAMS carries its fleet's term, and shows it no stream.
bool is_open_to_sites(wire::FrameType type) {
  using enum wire::FrameType;
  constexpr std::array kOpen{kPing,        kGoodbye,    kSession,      kWatchStatus, kGetStatus,      kReserve,
                             kHasSegments, kPutSegment, kOfferPieces,  kFetchModel,  kInstallProgram, kUninstall,
                             kRun,         kGetAnswer,  kMeasureModel, kGetProfile,  kReadStreams};
  return std::ranges::count(kOpen, type) > 0;
}

// "INSTALL", "FORWARD of INSTALL", "PING with data".
std::string describe_message(const Frame& frame) {
  const auto name = [](wire::FrameType type) {
    return type == wire::FrameType::kPing ? std::string("PING with data") : std::string(wire::to_string(type));
  };
  if (frame.header.type != wire::FrameType::kForward) return name(frame.header.type);
  const auto forward = decode<wire::Forward>(frame);
  return forward ? "FORWARD of " + name(forward->inner) : name(frame.header.type);
}

Result<Principal> parse_on_behalf_of(std::string_view text) {
  const std::size_t space = text.find(' ');
  const auto role = trust::parse_role(text.substr(0, space));
  const std::string_view name = space == std::string_view::npos ? std::string_view() : text.substr(space + 1);
  if (!role || *role == trust::Role::kIssuer || !is_node_name(name))
    return denied("the originator in HELLO must be 'ROLE NAME' with role observer, caller or node");
  return Principal{std::string(name), *role};
}

}  // namespace

std::string Principal::certificate_name() const {
  return is_authenticated() ? name : alias.empty() ? std::string(trust::kCoordinator) : alias;
}

std::string Principal::on_behalf_of() const { return fmt::format("{} {}", trust::to_string(role), certificate_name()); }

std::uint64_t scoped_to(const std::string& principal, std::uint64_t id) {
  return principal.empty() ? id : wire::account_named(fmt::format("{} {}", id, principal));
}

wire::SessionId SessionOrigin::key() const {
  if (!principal.is_authenticated()) return id;
  const Sha256 digest = sha256(std::string(id.bytes.begin(), id.bytes.end()) + principal.on_behalf_of());
  wire::SessionId scoped;
  std::copy_n(digest.bytes.begin(), scoped.bytes.size(), scoped.bytes.begin());
  return scoped;
}

Status may_connect(const trust::Identity& peer) {
  if (peer.role != trust::Role::kIssuer) return {};
  return denied("a connection needs role observer, caller or node; the certificate has role issuer");
}

Result<Principal> principal_of(const trust::Identity* peer, const wire::Hello& hello) {
  if (peer == nullptr) return hello.message.empty() ? Principal{} : parse_on_behalf_of(hello.message);
  TIDELINE_CHECK_OK(may_connect(*peer));
  // Its coordinator and its gateway share the certificate. What their HELLOs claim holds only within that site.
  if (peer->role == trust::Role::kSite) return Principal{peer->name, peer->role};
  const bool claims_node = hello.role == wire::Role::kNode;
  if ((claims_node || !hello.message.empty()) && peer->role != trust::Role::kNode)
    return denied(fmt::format("forwarding needs role node; the certificate has role {}", trust::to_string(peer->role)));
  const bool is_label = !claims_node && std::ranges::find(kClientLabels, hello.name) != kClientLabels.end();
  if (!trust::is_valid_for(*peer, hello.name) && !is_label)
    return denied(fmt::format("HELLO claims the name '{}', but the certificate is for '{}'", hello.name, peer->name));
  if (hello.message.empty()) return Principal{peer->name, peer->role};
  return parse_on_behalf_of(hello.message);
}

Principal as_known_to(const NodeOptions& node, Principal principal) {
  if (node.access.credentials || principal.role == trust::Role::kObserver || principal.role == trust::Role::kSite)
    return principal;
  if (!principal.is_authenticated()) {
    // This account calls other machines directly under the name that it has joined with, and sessions must match.
    if (const auto joined = account::joined_identity()) return {.role = joined->role, .alias = joined->name};
  } else if (principal.name == trust::kCoordinator || principal.name == node.name) {
    principal.alias = std::exchange(principal.name, {});
  }
  return principal;
}

bool owns_sources(const NodeOptions& node, const std::string& name) {
  return name.empty() || name == trust::kCoordinator || name == node.name || name == trust::kAnyNode ||
         std::ranges::count(node.owners, name) > 0;
}

Status may_use_sources(const NodeOptions& node, const trust::Identity* peer, const wire::Hello& hello,
                       const Principal& principal) {
  if (hello.role == wire::Role::kNode && hello.name == node.name)
    return denied(
        fmt::format("the cameras, sensors and sinks of node '{}' need a direct connection from their owner", node.name));
  if (principal.role == trust::Role::kSite) return denied("a site may not use the cameras, sensors and sinks of its server");
  for (const std::string& name : {principal.name, peer != nullptr ? peer->name : std::string()})
    if (!owns_sources(node, name))
      return with_fix(denied(fmt::format("'{}' does not own the cameras, sensors and sinks of node '{}'", name, node.name)),
                      fmt::format("if it should, start that node with --owner {}", name));
  return {};
}

Status authorise(const Principal& principal, const Frame& frame) {
  if (principal.role == trust::Role::kCaller || principal.role == trust::Role::kNode) return {};
  if (principal.role == trust::Role::kSite && is_open_to_sites(frame.header.type)) return {};
  if (principal.role == trust::Role::kObserver && frame.header.payload_bytes == 0) {
    TIDELINE_TRY(const bool is_open, is_open_to_observers(frame.header.type, frame.meta));
    if (is_open) return {};
  }
  return denied(fmt::format("{} needs role caller or node; '{}' has role {}", describe_message(frame), principal.name,
                            trust::to_string(principal.role)));
}

}  // namespace tideline
