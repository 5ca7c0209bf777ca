// Replays a dispatcher's record through a new dispatcher. With TIDELINE_REPLAY=FILE it takes the debug log of a real run, and
// prints why its frames were started and dropped.
#include <cstdlib>
#include <fstream>
#include <sstream>

#include <gmock/gmock.h>

#include "runtime/dispatch/record.h"
#include "runtime/dispatch/site_fixture.h"

namespace tideline::dispatch {
namespace {

template <typename T>
T read_field(std::istream& line) {
  T value{};
  if constexpr (std::is_arithmetic_v<T> || std::is_enum_v<T> || std::is_same_v<T, Millis>) {
    std::conditional_t<std::is_integral_v<T> || std::is_enum_v<T>, std::int64_t, double> number = 0;
    line >> number;
    value = static_cast<T>(number);
  } else if constexpr (std::is_same_v<T, std::string>) {
    std::string word;
    line >> word;
    for (std::size_t i = 1; i < word.size(); i += word[i] == '%' ? 3 : 1)
      value += word[i] == '%' ? static_cast<char>(std::stoi(word.substr(i + 1, 2), nullptr, 16)) : word[i];
  } else if constexpr (requires { value.has_value(); }) {
    if (read_field<bool>(line)) value = read_field<typename T::value_type>(line);
  } else if constexpr (requires { value.size(); }) {
    for (int left = read_field<int>(line); left > 0 && line; --left)
      if constexpr (requires { typename T::mapped_type; })
        value.insert(read_field<std::pair<std::string, typename T::mapped_type>>(line));
      else
        value.push_back(read_field<typename T::value_type>(line));
  } else {
    std::apply([&](auto&... member) { ((member = read_field<std::remove_cvref_t<decltype(member)>>(line)), ...); },
               fields(value));
  }
  return value;
}

template <typename Returned, typename... Arguments>
void repeat_call(Dispatcher& dispatcher, Returned (Dispatcher::*call)(Arguments...), [[maybe_unused]] std::istream& line) {
  // Braces evaluate from left to right.
  const std::tuple<std::remove_cvref_t<Arguments>...> arguments{read_field<std::remove_cvref_t<Arguments>>(line)...};
  std::apply([&](const auto&... each) { (void)(dispatcher.*call)(each...); }, arguments);
}

void expect_same_decisions(const std::vector<std::string>& record) {
  std::vector<std::string> replayed;
  Dispatcher dispatcher([&](const std::string& line) { replayed.push_back(line); });
  for (std::size_t i = 0; i < record.size(); ++i) {
    std::istringstream line(record[i]);
    std::string name;
    line >> name;
    if (name == "add") repeat_call(dispatcher, &Dispatcher::add_task, line);
    if (name == "remove") repeat_call(dispatcher, &Dispatcher::remove_task, line);
    if (name == "offer") repeat_call(dispatcher, &Dispatcher::offer, line);
    if (name == "hold") repeat_call(dispatcher, &Dispatcher::hold, line);
    if (name == "cut") repeat_call(dispatcher, &Dispatcher::set_cut_ready, line);
    if (name == "submit") repeat_call(dispatcher, &Dispatcher::submit, line);
    if (name == "end") repeat_call(dispatcher, &Dispatcher::end, line);
    if (name == "withdraw") repeat_call(dispatcher, &Dispatcher::withdraw, line);
    if (name == "step") repeat_call(dispatcher, &Dispatcher::step, line);
    ASSERT_EQ(i < replayed.size() ? replayed[i] : "nothing", record[i]) << "line " << i + 1 << " of the record";
  }
}

// Counts the decisions that differ only in their numbers.
void print_reasons(const std::vector<std::string>& record) {
  std::map<std::string, int> counts;
  for (const std::string& line : record) {
    if (!line.starts_with("=> ")) continue;
    std::string kind;
    for (const char c : line.substr(3))
      if (c < '0' || c > '9')
        kind += c;
      else if (!kind.ends_with('N'))
        kind += 'N';
    ++counts[kind];
  }
  for (const auto& [kind, count] : counts) fmt::print("{:6} {}\n", count, kind);
}

void replay_log(const char* path) {
  constexpr std::string_view kPrefix = "dispatch ";
  std::ifstream file(path);
  std::map<int, std::vector<std::string>> by_dispatcher;
  for (std::string line; std::getline(file, line);) {
    const std::size_t at = line.find(kPrefix);
    if (at == std::string::npos) continue;
    std::istringstream rest(line.substr(at + kPrefix.size()));
    if (int number = 0; rest >> number && rest.get() == ':' && std::getline(rest >> std::ws, line))
      by_dispatcher[number].push_back(line);
  }
  ASSERT_FALSE(by_dispatcher.empty()) << path << " is no log of the level `debug`";
  for (const auto& [number, record] : by_dispatcher) {
    expect_same_decisions(record);
    print_reasons(record);
  }
}

TEST(Replay, ARecordGivesTheSameDecisionsForTheSameReasons) {
  if (const char* path = std::getenv("TIDELINE_REPLAY")) return replay_log(path);
  std::vector<std::string> record;
  SimulatedSite site{.duration = Millis(20'000),
                     .capacity = [](Millis now) { return now > Millis(8000) && now < Millis(14'000) ? 2 : 17; },
                     .lowered_sizes = {{40, 0.5}},
                     .recorder = [&](const std::string& line) { record.push_back(line); }};
  for (SimulatedCamera& camera : site.cameras) {
    camera.contract.group = "any \"text\"\n100%";
    camera.contract.video[kSimulatedVideo] = {.lower = {{.quantiser = 40, .extra_loss = 0.04}}, .income = 0.01};
  }
  ASSERT_GT(simulate(site).sum(&SimulatedOutcome::Camera::dropped), 0);
  EXPECT_THAT(record, testing::Contains(testing::ContainsRegex("^=> drop while waiting.*link route 1 is full")));
  expect_same_decisions(record);
}

}  // namespace
}  // namespace tideline::dispatch
