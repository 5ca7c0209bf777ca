#include "train/protocol/members.h"

#include <algorithm>
#include <charconv>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "core/base/text.h"

namespace tideline::train {
namespace {

constexpr std::string_view kWorkerPrefix = "worker-";

}  // namespace

std::string worker_name(std::uint32_t worker) { return fmt::format("{}{}", kWorkerPrefix, worker); }

Result<std::uint32_t> worker_of_name(std::string_view name) {
  std::uint32_t worker = 0;
  if (name.starts_with(kWorkerPrefix)) {
    const std::string_view digits = name.substr(kWorkerPrefix.size());
    const auto [end, status] = std::from_chars(digits.data(), digits.data() + digits.size(), worker);
    if (status == std::errc() && end == digits.data() + digits.size() && worker < limits::kTrainWorkersMax) return worker;
  }
  return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is not a worker", printable(name))};
}

std::string format_member_address(const MemberAddress& member) {
  return fmt::format("{}{}{}", member.node, member.node.empty() ? "" : "@", to_string(member.address));
}

Result<MemberAddress> parse_member_address(std::string_view text) {
  MemberAddress member;
  if (const std::size_t at = text.find('@'); at != std::string_view::npos) {
    member.node = text.substr(0, at);
    text.remove_prefix(at + 1);
  }
  TIDELINE_TRY(member.address, parse_address(text));
  return member;
}

Result<std::unique_ptr<Connection>> connect_member(Transport& transport, const MemberAddress& member, SteadyTime deadline,
                                                   const CancelToken* cancel) {
  TIDELINE_TRY(auto connection,
               transport.connect(member.address, std::min(deadline, deadline_in(limits::kConnectTimeout)), cancel));
  const trust::Identity* const proven = connection->identity();
  if (proven == nullptr || (proven->role == trust::Role::kNode && proven->name == member.node)) return connection;
  if (member.node.empty() && proven->role == trust::Role::kNode) {
    // Workers on this machine have no node's name.
    if (is_loopback(member.address)) return connection;
    return with_fix(
        {ErrorCode::kUnauthenticated, fmt::format("{} has the certificate of '{}'", to_string(member.address), proven->name)},
        "name it as NAME@HOST:PORT");
  }
  return Error{ErrorCode::kUnauthenticated, fmt::format("expected the certificate of node '{}', found that of {} '{}'",
                                                        printable(member.node), trust::to_string(proven->role), proven->name)};
}

Status greet_member(Channel& channel, const wire::Hello& hello, const MemberAddress& member, SteadyTime deadline) {
  const std::string& machine = member.node.empty() ? member.address.host : member.node;
  const auto greeted = channel.greet(hello, deadline, fmt::format("tideline-train on '{}'", machine));
  if (greeted) return {};
  return is_other_version(greeted.error()) ? with_node(greeted.error(), machine) : greeted.error();
}

Error with_nat_hint(Error error) {
  return with_fix(std::move(error), "this job connects its nodes to each other, which NAT or a firewall can prevent");
}

Error unreachable_member(std::string_view member, Error error) {
  const std::string context = fmt::format("{}{}", member, is_other_version(error) ? "" : " is unreachable");
  error.code = ErrorCode::kDisconnected;
  return with_context(std::move(error), context);
}

Result<std::unique_ptr<Channel>> call_member(Transport& transport, const TrainWork::Member& other, const wire::SessionId& session,
                                             std::uint32_t own, SteadyTime deadline) {
  TIDELINE_TRY(const MemberAddress address, parse_member_address(other.address));
  auto connection = connect_member(transport, address, deadline);
  if (!connection) return is_unreachable(connection.error()) ? with_nat_hint(connection.error()) : connection.error();
  auto channel = std::make_unique<Channel>(std::move(*connection));
  const wire::Hello hello{.session = session, .name = worker_name(own)};
  TIDELINE_CHECK_OK(greet_member(*channel, hello, address, std::min(deadline, deadline_in(limits::kHandshakeTimeout))));
  return channel;
}

}  // namespace tideline::train
