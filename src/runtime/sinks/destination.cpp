#include "runtime/sinks/destination.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <sstream>

#include <fmt/format.h>

#include "core/base/address.h"
#include "core/base/address_parts.h"
#include "core/base/characters.h"
#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/endpoints/sink_formats.h"
#include "runtime/sinks/sink_label.h"

namespace tideline::answers {
namespace {

// Spool files are named by these hashes: neither their input nor their length may change.
constexpr std::size_t kKeyDigits = 12;
constexpr std::size_t kAccessDigits = 8;

// `tideline watch` stores an address with a query as ${SINKn_URL}, a name that its user has never seen.
bool is_generated_variable(std::string_view target) {
  constexpr std::string_view kPrefix = "${SINK";
  const std::size_t end = target.find_first_not_of("0123456789", kPrefix.size());
  return target.starts_with(kPrefix) && end > kPrefix.size() && end < target.size() && target.substr(end) == "_URL}";
}

std::string short_hash(std::initializer_list<std::string> parts, std::size_t digits) {
  std::string text;
  for (const std::string& part : parts) text += fmt::format("{}:{}", part.size(), part);
  return sha256(text).hex().substr(0, digits);
}

// An address that cannot be expanded is refused when its sink is opened.
std::string expanded_target(const AnswerSink& sink) {
  const Result<std::string> address = connection_address(sink);
  return address ? *address : sink.target;
}

// The same for every spelling and working directory. The last part is not resolved: it may be a link that is rotated.
std::string stable_path(const std::string& path, const std::string& store) {
  if (path.empty() || path == "-") return path;
  const auto folder_of = [](const std::string& file) {
    std::error_code unknown;
    const std::filesystem::path folder = std::filesystem::absolute(file, unknown).parent_path();
    const std::filesystem::path resolved = std::filesystem::weakly_canonical(folder, unknown);
    return unknown ? folder : resolved;
  };
  const std::filesystem::path whole = folder_of(path) / std::filesystem::path(path).filename();
  const std::filesystem::path relative = whole.lexically_relative(folder_of(store));
  return relative.empty() || *relative.begin() == ".." ? whole.string() : relative.string();
}

}  // namespace

UrlParts url_parts(const AnswerSink& sink) {
  // Placeholders may stand in the host, where braces are not allowed.
  return http_client::parse_url(with_names(expanded_target(sink), "--task--", "--source--")).value_or(UrlParts());
}

Destination destination_of(const AnswerSink& sink, const std::string& store) {
  std::string where = sink.target;
  std::string what;
  std::string user = sink.user;
  if (sink.kind == AnswerSink::Kind::kFile || sink.kind == AnswerSink::Kind::kPictures) where = stable_path(sink.target, store);
  // Stored counters of a folder without a retention have this name.
  if (sink.kind == AnswerSink::Kind::kPictures) user = sink.bytes_max == 0 ? "1000000000" : std::to_string(sink.bytes_max);
  if (sink.kind == AnswerSink::Kind::kMqtt) {
    if (const auto address = parse_address(expanded_target(sink))) where = lower_case(to_string(*address));
    what = sink.topic;
  }
  if (sink.kind == AnswerSink::Kind::kPost) {
    if (const UrlParts url = url_parts(sink); !url.host.empty()) {
      where = fmt::format("{} {} {}", url.scheme, url.host, url.port);
      what = url.resource;
      if (user.empty()) user = url.user;
    }
    // An entry without `picture` has a queue of its own, unless the outlet finds that nothing else differs.
    if (sink.picture || sink.notifies()) user = fmt::format("{}\n{}\n{}", user, sink.picture, sink.notifies());
    // Stored spools of ntfy have no format in their names.
    if (sink.notifies() && sink.format != AnswerSink::Format::kNtfy) user += fmt::format("\n{}", format_name(sink));
  }
  // Only where they are set, so that the spools of other sinks keep their names.
  if (sink.is_mqtts || !sink.certificate_file.empty() || !sink.client_id.empty())
    user = fmt::format("{}\n{}\n{}\n{}\n{}", user, sink.is_mqtts, stable_path(sink.certificate_file, store),
                       stable_path(sink.key_file, store), sink.client_id);
  return {.key = short_hash({kind_name(sink.kind), where, what}, kKeyDigits),
          .access = short_hash({user, stable_path(sink.password_file, store), stable_path(sink.token_file, store),
                                stable_path(sink.ca_file, store), sink.mqtt_version == "5" ? "5" : ""},
                               kAccessDigits)};
}

std::string spool_path(const std::string& store, const Destination& destination) {
  return fmt::format("{}-{}-{}", store, destination.key, destination.access);
}

std::string sink_name(const AnswerSink& sink) {
  if (sink.kind == AnswerSink::Kind::kPost && is_generated_variable(sink.target))
    if (const Result<std::string> address = connection_address(sink)) return shown_host(*address);
  if (sink.kind != AnswerSink::Kind::kCommand) return shown(sink);
  // `tideline watch` puts "cd 'FOLDER' || exit; " before the user's command.
  constexpr std::string_view kAfterFolder = "' || exit; ";
  const std::size_t folder_end = sink.target.starts_with("cd '") ? sink.target.find(kAfterFolder) : std::string::npos;
  std::string program;
  std::istringstream(sink.target.substr(folder_end == std::string::npos ? 0 : folder_end + kAfterFolder.size())) >> program;
  // "TOKEN=value program" begins with the secret.
  return program.find('=') == std::string::npos ? printable(program, 200) : "command";
}

std::vector<std::string> distinct_sink_names(const std::vector<AnswerSink>& sinks, const std::string& store) {
  std::map<std::string, std::map<std::string, std::size_t>> numbers;  // by name, then by spool
  std::map<std::string, std::string> webhooks;                        // their names, by spool
  std::vector<std::string> names;
  for (const AnswerSink& sink : sinks) {
    std::string name = sink_name(sink);
    const bool shares_broker = sink.kind == AnswerSink::Kind::kMqtt && std::ranges::any_of(sinks, [&](const AnswerSink& other) {
                                 return other.kind == sink.kind && other.target == sink.target && other.topic != sink.topic;
                               });
    if (shares_broker) name += " " + printable(sink.topic, 200);
    const std::string spool = spool_path(store, destination_of(sink, store));
    // The first of a host keeps its plain name, and so its metrics, when another is added.
    if (sink.kind == AnswerSink::Kind::kPost)
      name = webhooks.try_emplace(spool, numbers.contains(name) ? sink_label(sink) : name).first->second;
    auto& alike = numbers[name];
    const std::size_t number = alike.try_emplace(spool, alike.size() + 1).first->second;
    names.push_back(number == 1 ? name : fmt::format("{} #{}", name, number));
  }
  return names;
}

std::string kind_name(AnswerSink::Kind kind) {
  switch (kind) {
    case AnswerSink::Kind::kFile: return "file";
    case AnswerSink::Kind::kCommand: return "command";
    case AnswerSink::Kind::kMqtt: return "mqtt";
    case AnswerSink::Kind::kPost: return "post";
    case AnswerSink::Kind::kPictures: return "pictures";
  }
  return "";
}

}  // namespace tideline::answers
