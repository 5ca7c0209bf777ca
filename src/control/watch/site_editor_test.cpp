#include "control/watch/site_editor.h"

#include <cstdlib>
#include <filesystem>
#include <functional>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "control/watch/fleet_text.h"
#include "control/watch/site_store.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "planning/fleet/fleet_loader.h"
#include "planning/task/options.h"
#include "runtime/sinks/site_id.h"

namespace tideline::watch {
namespace {

using testing::HasSubstr;
using testing::Not;

class SiteEdits : public testing::Test {
 protected:
  struct Command {
    std::string model = {};
    std::vector<std::string> sources = {};
    site::Texts options = {};
    std::vector<std::string> sinks = {};
    std::string home_assistant = {};
    bool changes = false;
    std::vector<std::string> unset = {};
  };

  void SetUp() override {
    ASSERT_TRUE(make_folders(path("main")));
    for (const char* model : {"main/net.onnx", "main/other.onnx", "main/pump.onnx", "f.onnx"})
      write(model, {0x08, 0x08, 0x3a, 0x00});
    for (const char* config : {"f.yaml", "f.onnx.yaml"}) write(config, kInput);
    for (const char* config : {"main/net.yaml", "main/other.yaml"})
      write(config, kInput + std::string("output: {steps: [{boxes: {format: detections, score: 0.5}}]}\n"));
    write("main/pump.yaml", "input: {window: {length: 2}, fields: [v]}\n");
  }
  std::string path(const std::string& name) const { return folder_.path() + "/" + name; }
  void write(const std::string& name, const std::string& text) const { ASSERT_TRUE(write_file_atomic(path(name), text)); }
  std::string read(const std::string& name) const { return read_file(path("home/" + name), 100'000).value(); }
  fleet::Fleet fleet() const { return fleet::load_fleet(path("home/fleet.yaml"), true).value(); }

  Files snapshot() const {
    Files files;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(path("home")))
      files[entry.path().string()] = entry.is_directory() ? "" : read_file(entry.path().string(), 100'000).value();
    return files;
  }

  Result<Site> parse(const Command& command, const std::vector<std::string>& sources, const site::Texts& secrets) const {
    TIDELINE_TRY(Site site, site_of(sources, command.sinks, command.home_assistant, secrets));
    store_secrets(site.secrets);
    if (!command.model.empty()) {
      site.model = path("main/" + command.model + ".onnx");
      site.config = path("main/" + command.model + ".yaml");
      site.model_name = command.model + ".onnx";
    }
    site.has_images = command.model != "pump";
    site.pace = {.rate_hz = 5, .deadline = Millis(1000)};
    for (const auto& [flag, value] : command.options)
      TIDELINE_CHECK_OK(set_option(site.task, *find_option(flag, kAtWatch), value));
    TIDELINE_TRY(site.zones, parse_zone_options(site.task.zones));
    site.reports_changes = command.changes;
    site.unset = command.unset;
    return site;
  }

  Status change(const std::function<Status(site::FolderEdit&, const StoredSite&)>& body) const {
    TIDELINE_TRY(const auto edit, site::FolderEdit::begin(path("home")));
    TIDELINE_TRY(const StoredSite stored, StoredSite::open(*edit));
    TIDELINE_CHECK_OK(body(*edit, stored));
    return edit->commit();
  }

  Status run(const Command& command) const {
    if (!std::filesystem::exists(path("home"))) {
      TIDELINE_TRY(const Site site, parse(command, command.sources, {}));
      TIDELINE_CHECK_OK(create_site(path("home"), site));
    }
    return change([&](site::FolderEdit& edit, const StoredSite& stored) -> Status {
      std::vector<std::string> names;
      TIDELINE_TRY(const auto sources, stored.name_sources(command.sources, names));
      TIDELINE_TRY(Site site, parse(command, sources, stored.secrets));
      site.named_tasks = names;
      TIDELINE_CHECK_OK(edit_site(edit, stored, site));
      return {};
    });
  }

  // Both return the error.
  std::string watch(const Command& command) const {
    const Status done = run(command);
    return done ? "" : done.error().message;
  }
  std::string remove(const std::string& task) const {
    const Status done = change([&](site::FolderEdit& edit, const StoredSite& stored) -> Status {
      TIDELINE_TRY(const bool is_removed, remove_task(edit, stored, task));
      return is_removed ? Status() : Error{ErrorCode::kNotFound, "no entry"};
    });
    return done ? "" : done.error().message;
  }

  static constexpr const char* kInput = "input: {size: [8, 8]}\n";
  static constexpr const char* kDoor = "door=rtsp://me:first@192.0.2.31/stream";
  static constexpr const char* kPump = "well=mqtt://192.0.2.40/plant/pump";
  const TempFolder folder_ = TempFolder::make("tideline-test").value();
};

TEST_F(SiteEdits, RewritesWholePathsAndRetiresADeletedConfig) {
  write("main/net.yaml", kInput + std::string("gates: [{filter: ../f.onnx, config: '../f.onnx.yaml', no: 0.1}]"));
  ASSERT_EQ(watch({"net", {kDoor}}), "");
  EXPECT_THAT(read("models/net.yaml"),
              HasSubstr(fingerprint("../f.onnx") + "/f.onnx, config: '" + fingerprint("../f.onnx.yaml") + "/f.onnx.yaml'"));
  const std::string copy = path("home/models/" + fingerprint("../f.onnx") + "/f.yaml");
  EXPECT_TRUE(std::filesystem::exists(copy));
  std::filesystem::remove(path("f.yaml"));
  ASSERT_EQ(watch({"net", {kDoor}}), "");
  EXPECT_FALSE(std::filesystem::exists(copy));
}

TEST_F(SiteEdits, SourcesAddedToTilesStealWorkOrAreRefusedWithoutAChange) {
  for (const std::string task : {"door", "yard", "gate", "door"})
    ASSERT_EQ(watch({"net", {task + "=rtsp://192.0.2.31/stream"}, {{"--tiles", "2x2"}}}), "");
  const Files before = snapshot();
  for (const char* tiles : {"off", "strips"})
    EXPECT_THAT(watch({"other", {"shed=rtsp://me:new@192.0.2.33/"}, {{"--tiles", tiles}}}),
                HasSubstr("give every source a grid"));
  EXPECT_EQ(snapshot(), before);
  EXPECT_EQ(fleet().tasks.size(), 3U);
  const fleet::Fleet stored = fleet();
  for (const fleet::FleetTask& task : stored.tasks) EXPECT_TRUE(task.stealing) << task.name;
}

TEST_F(SiteEdits, ARepeatedCommandKeepsTheUsersEdits) {
  const Command command{"net", {kDoor, "rtsp://192.0.2.32/"}, {}, {"http://192.0.2.41/hook?token=abc"}, "me:pw@192.0.2.40", true};
  ASSERT_EQ(watch(command), "");
  FleetText text(read("fleet.yaml") + "# mine\n", "");
  ASSERT_TRUE(text.set("events", 0, {"classes"}, "[person]"));
  ASSERT_TRUE(text.set("tasks", 0, {"priority"}, "2"));
  write("home/fleet.yaml", text.text());
  const Files before = snapshot();
  ASSERT_EQ(watch(command), "");
  EXPECT_EQ(snapshot(), before);
}

TEST_F(SiteEdits, SourcesModelsAndPasswordsComeAndGo) {
  ASSERT_EQ(watch({"net", {kDoor}, {{"--keep-on-source", "1"}}}), "");
  ASSERT_EQ(watch({"", {"rtsp://192.0.2.32/", "rtsp://me:second@192.0.2.31/stream"}}), "");
  ASSERT_EQ(watch({"pump", {kPump}}), "");
  ASSERT_EQ(watch({"other", {}, {{"--max-loss", "3%"}}}), "");
  const fleet::Fleet changed = fleet();
  ASSERT_EQ(changed.tasks.size(), 3U);
  EXPECT_EQ(changed.models.size(), 2U);
  for (const fleet::FleetTask& task : changed.tasks) {
    const bool is_camera = task.name != "well";
    EXPECT_EQ(changed.models[task.model].name, is_camera ? "other" : "pump");
    EXPECT_EQ(task.keeps_raw_input(), is_camera);
    EXPECT_EQ(task.max_loss.has_value(), is_camera);
  }
  EXPECT_THAT(read("secrets.env"), HasSubstr("DOOR_PASSWORD=second\n"));

  ASSERT_EQ(watch({.sources = {"door"}, .options = {{"--zone", "drive=0,0,1,0,1,1"}}, .unset = {"max-loss"}}), "");
  EXPECT_TRUE(!fleet().tasks[0].max_loss && fleet().tasks[1].max_loss);
  EXPECT_TRUE(fleet().tasks[0].zones.size() == 1 && fleet().tasks[1].zones.empty());
  EXPECT_THAT(watch({.unset = {"zone=lawn"}}), HasSubstr("no such --zone"));

  for (const char* task : {"door", "camera1", "well"}) ASSERT_EQ(remove(task), "");
  EXPECT_THAT(read("secrets.env") + read("fleet.yaml"), Not(HasSubstr("DOOR")));
  ASSERT_EQ(watch({"net", {"shed=rtsp://192.0.2.33/"}}), "");
  EXPECT_EQ(fleet().tasks.size(), 1U);
}

TEST_F(SiteEdits, DependentOptionsChangeAloneAndLeaveWithWhatTheyNeed) {
  ASSERT_EQ(watch({"net", {kDoor}, {{"--max-loss", "3%"}}}), "");
  ASSERT_EQ(watch({.options = {{"--following", "off"}}}), "");
  EXPECT_THAT(read("fleet.yaml"), HasSubstr("following"));
  ASSERT_EQ(watch({.unset = {"max-loss"}}), "");
  EXPECT_THAT(read("fleet.yaml"), Not(HasSubstr("following")));

  EXPECT_THAT(watch({.options = {{"--then-score", "0.7"}}}), HasSubstr("--then-score needs --then"));
  FleetText text(read("fleet.yaml"), "");
  ASSERT_TRUE(text.set("tasks", 0, {"then"}, "{model: " + fleet().models.at(0).name + ", rate: 20/s}"));
  write("home/fleet.yaml", text.text());
  ASSERT_EQ(watch({.options = {{"--then-classes", "0,2"}, {"--then-max-boxes", "2"}}}), "");
  EXPECT_EQ(fleet().tasks.at(0).then->crops.classes.size(), 2U);
  EXPECT_EQ(fleet().tasks.at(1).rate_hz, 10);
  ASSERT_EQ(watch({.unset = {"then-classes"}}), "");
  EXPECT_TRUE(fleet().tasks.at(0).then->crops.classes.empty());
}

TEST_F(SiteEdits, AStagedEditIsEitherCommittedOrWithdrawn) {
  ASSERT_EQ(watch({"net", {kDoor}}), "");
  const Files before = snapshot();
  for (const bool is_withdrawn_first : {true, false}) {
    const auto edit = site::FolderEdit::begin(path("home")).value();
    ASSERT_TRUE(edit->write("models/net.yaml", "new") && edit->write("a/b/c", "new") && edit->remove("secrets.env"));
    EXPECT_NE(read("models/net.yaml"), "new");
    EXPECT_EQ(read_file(edit->staged(path("main/../home/models/net.yaml")), 9).value(), "new");
    EXPECT_TRUE(site::has(edit->view(), "models/net.onnx"));
    EXPECT_EQ(edit->staged(path("home/../f.yaml")), path("home/../f.yaml"));
    const auto coordinator = site::FolderEdit::join(path("home"), edit->stage()).value();
    if (is_withdrawn_first) {
      EXPECT_TRUE(edit->withdraw());
      EXPECT_FALSE(coordinator->write("fleet.yaml", "late") || coordinator->commit());
      EXPECT_EQ(snapshot(), before);
    } else {
      EXPECT_TRUE(coordinator->commit());
      EXPECT_FALSE(edit->withdraw());
    }
  }
  EXPECT_EQ(read("models/net.yaml") + read("a/b/c"), "newnew");
  EXPECT_EQ(snapshot().size(), before.size() + 2);
}

TEST_F(SiteEdits, AnEditByHandIsNotOverwritten) {
  ASSERT_EQ(watch({"net", {kDoor}}), "");
  const auto edit = site::FolderEdit::begin(path("home")).value();
  write("home/fleet.yaml", "mine");
  ASSERT_TRUE(edit->write("fleet.yaml", "staged"));
  EXPECT_THAT(edit->commit().error().message, HasSubstr("changed during the edit"));
  EXPECT_EQ(read("fleet.yaml"), "mine");
}

TEST_F(SiteEdits, AnInterruptedCommitOfVersion1IsCompleted) {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  ASSERT_NE(source, nullptr) << "run by ctest";
  std::filesystem::copy(std::string(source) + "/tests/stored/site-edit-1", path("home"),
                        std::filesystem::copy_options::recursive);
  ASSERT_TRUE(site::FolderEdit::begin(path("home")));
  EXPECT_EQ(snapshot(), (Files{{path("home/moved.txt"), "new\n"}, {path("home/waiting.txt"), "new\n"}}));
}

TEST_F(SiteEdits, AWaitForAnotherEditCanBeInterrupted) {
  const auto first = site::FolderEdit::begin(path("main")).value();
  const CancelToken interrupted;
  interrupted.cancel();
  EXPECT_EQ(site::FolderEdit::begin(path("main"), interrupted).error().code, ErrorCode::kCancelled);
}

TEST_F(SiteEdits, ASinkNamesTheClassesOfAModelWithoutLabelsByNumber) {
  ASSERT_EQ(watch({"net", {kDoor}, {}, {"{file: seen.jsonl, classes: [0]}"}}), "");
  EXPECT_TRUE(fleet::check_sink_classes(fleet()));
  ASSERT_EQ(watch({.sinks = {"{file: seen.jsonl, classes: [person]}"}}), "");
  const Status checked = fleet::check_sink_classes(fleet(), nullptr, true);
  ASSERT_FALSE(checked);
  EXPECT_THAT(checked.error().message, testing::AllOf(HasSubstr("'person'"), HasSubstr("tideline init --labels")));
}

TEST_F(SiteEdits, AModelWithTheClassDoesNotHideOneWithoutNames) {
  ASSERT_EQ(watch({"net", {kDoor}, {}, {"{file: seen.jsonl, classes: [person]}"}}), "");
  write("main/named.yaml", "input: {width: 8, height: 8}\noutput: {labels: [person, car], steps: [{topk: {k: 1}}]}\n");
  fleet::Fleet both = fleet();
  both.models.emplace_back(fleet::FleetModel(both.models.front())).config = path("main/named.yaml");
  both.tasks.front().model = 1;
  EXPECT_TRUE(fleet::check_sink_classes(both));
  fleet::FleetTask& yard = both.tasks.emplace_back(fleet().tasks.front());
  yard.name = "yard";
  const Status checked = fleet::check_sink_classes(both, nullptr, true);
  ASSERT_FALSE(checked);
  EXPECT_THAT(checked.error().message, testing::AllOf(HasSubstr("task 'yard'"), HasSubstr("'person'")));
}

TEST_F(SiteEdits, ASiteOfSensorsStartsWithTheClassesOfItsRemovedCamera) {
  write("main/pump.yaml", "input: {window: {length: 2}, fields: [v]}\noutput: {steps: [{topk: {k: 1}}]}\n");
  ASSERT_EQ(watch({"net", {kDoor}, {}, {"{file: seen.jsonl, classes: [person]}"}}), "");
  ASSERT_EQ(watch({"pump", {kPump}}), "");
  ASSERT_EQ(remove("door"), "");
  EXPECT_FALSE(fleet::check_sink_classes(fleet()));
  EXPECT_TRUE(fleet::check_sink_classes(fleet(), nullptr, true));
  // In a user's own fleet file, the class can only be meant for the sensor's model.
  EXPECT_FALSE(fleet::check_sink_classes(fleet::load_fleet(path("home/fleet.yaml")).value(), nullptr, true));
}

TEST_F(SiteEdits, SinksAreAddedChangedAndRemoved) {
  ASSERT_EQ(watch({"net", {kDoor}, {}, {"{post: 'http://192.0.2.41/?key=abc', classes: [person]}"}, "192.0.2.40"}), "");
  ASSERT_EQ(watch({.sinks = {"{post: 'http://192.0.2.41/?key=abc', classes: [person], cooldown: 5min}",
                             "{post: 'http://192.0.2.41/?key=abc', classes: [car]}"},
                   .home_assistant = "me:pw@192.0.2.40:1884"}),
            "");
  const std::vector<answers::AnswerSink> sinks = fleet().answers.items();
  ASSERT_EQ(sinks.size(), 3U);
  EXPECT_EQ(sinks[0].filter.cooldown_ms, 300'000);
  EXPECT_EQ(sinks[1].target + " " + answers::read_secret(sinks[1].password_file).value(), "192.0.2.40:1884 pw");
  ASSERT_EQ(watch({.unset = {"events=http://192.0.2.41/?key=abc", "home-assistant"}}), "");
  EXPECT_TRUE(fleet().answers.empty());
  EXPECT_THAT(read("secrets.env"), Not(HasSubstr("abc")));
  EXPECT_FALSE(std::filesystem::exists(sinks[1].password_file));
}

TEST_F(SiteEdits, ChangesFollowTheSourcesAndTheirPrivacy) {
  const auto published = [&] {
    std::string words;
    const fleet::Fleet stored = fleet();
    for (const answers::AnswerSink& sink : stored.answers)
      words += std::string(sink.filter.visits ? "visits " : "") + (sink.picture ? "picture " : "") +
               (sink.filter.changes ? "changes " : "");
    return words;
  };
  ASSERT_EQ(watch({.model = "pump", .sources = {kPump}, .home_assistant = "192.0.2.40", .changes = true}), "");
  EXPECT_EQ(published(), "changes ");
  ASSERT_EQ(watch({"net", {kDoor}}), "");
  EXPECT_EQ(published(), "visits picture changes ");
  EXPECT_TRUE(fleet().models.at(1).features.has(Feature::kMotionGate));
  EXPECT_TRUE(answers::read_site_id(path("home")).value().is_sparse);
  ASSERT_EQ(watch({.options = {{"--keep-on-source", "1"}}}), "");
  EXPECT_EQ(published(), "visits changes ");
  ASSERT_EQ(watch({.unset = {"changes"}}), "");
  EXPECT_EQ(published(), "");
  EXPECT_EQ(read("models/net/net.yaml"), read("../main/net.yaml"));
  EXPECT_FALSE(answers::read_site_id(path("home")).value().is_sparse);
}

TEST_F(SiteEdits, ChangesCoverEveryRemoteSinkThatDoesNotAskForAllResults) {
  const auto with_changes = [&] {
    std::string marks;
    const fleet::Fleet stored = fleet();
    for (const answers::AnswerSink& sink : stored.answers) marks += sink.filter.changes ? 'c' : '-';
    return marks;
  };
  ASSERT_EQ(watch({.model = "net",
                   .sources = {kDoor},
                   .sinks = {"mqtt://192.0.2.40", "{post: 'http://192.0.2.41/all', changes: false}", "{file: seen.jsonl}",
                             "{post: 'http://192.0.2.42/door', format: ntfy}"}}),
            "");
  EXPECT_EQ(with_changes(), "----");
  ASSERT_EQ(watch({.changes = true}), "");
  EXPECT_EQ(with_changes(), "c---");
  ASSERT_EQ(watch({.sinks = {"http://192.0.2.43/later", "{mqtt: '192.0.2.44:1883', changes: false}"}}), "");
  EXPECT_EQ(with_changes(), "c---c-");
  ASSERT_EQ(watch({.sinks = {"{post: 'http://192.0.2.43/later', changes: false}"}}), "");
  ASSERT_EQ(watch({.changes = true}), "");
  EXPECT_EQ(with_changes(), "c-----");
}

TEST_F(SiteEdits, ARateThatTheFirstReleaseHasLoweredReturns) {
  const std::string stored = std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/site-folder-1-whole";
  std::filesystem::copy(stored, path("home"), std::filesystem::copy_options::recursive);
  const Files before = snapshot();
  ASSERT_EQ(watch({}), "");
  EXPECT_EQ(snapshot(), before);
  write("home/tideline-site.yaml", "version: 1\nmax_rate: 5\nrate: 2\ndeadline: 1\n");
  ASSERT_EQ(watch({}), "");
  EXPECT_EQ(fleet().tasks.at(0).rate_hz, 5);
  EXPECT_THAT(read("tideline-site.yaml"), HasSubstr("version: 1\n"));
}

TEST_F(SiteEdits, ASinkOfNamedTasksChangesNothingForTheOthers) {
  // The last letter of each address, with * for a cooldown.
  const auto sinks = [&] {
    std::string text;
    for (const fleet::Fleet site = fleet(); const fleet::FleetTask& task : site.tasks) {
      text += " " + task.name + ":";
      for (const auto& sink : task.answers) text += sink.target.back() + std::string(sink.filter.cooldown_ms > 0 ? "*" : "");
    }
    return text.substr(1);
  };
  const auto after = [&](const Command& command) {
    const std::string error = watch(command);
    return error.empty() ? sinks() : error;
  };
  const std::string a = "http://127.0.0.1/a", b = "http://127.0.0.1/b", c = "http://127.0.0.1/c";
  EXPECT_EQ(after({.model = "net", .sources = {kDoor, "yard=rtsp://192.0.2.32/"}, .sinks = {a}}), "door:a yard:a");
  EXPECT_EQ(after({.sources = {"door"}, .sinks = {b}}), "door:ab yard:a");
  EXPECT_EQ(after({.sources = {"yard"}, .unset = {"events=" + a}}), "door:ab yard:");
  EXPECT_THAT(after({.sources = {"yard"}, .unset = {"events=" + b}}), HasSubstr("no such"));
  EXPECT_EQ(after({.sources = {"shed=rtsp://192.0.2.33/"}, .sinks = {a, c}}), "door:abc yard:c shed:ac");
  EXPECT_EQ(after({.sources = {"yard", "shed"}, .sinks = {"{post: '" + c + "', cooldown: 1min}"}}), "door:abc yard:c* shed:ac*");
  EXPECT_EQ(after({.sources = {"yard"}, .sinks = {a}}), "door:abc yard:ac* shed:ac*");
  EXPECT_EQ(fleet().answers.size(), 4U);
  EXPECT_EQ(remove("door"), "");
  EXPECT_EQ(after({.sources = {kDoor}}), "yard:ac* shed:ac* door:ac");
  EXPECT_EQ(after({.sources = {"door"}, .unset = {"events"}}), "yard:ac* shed:ac* door:");
  EXPECT_EQ(after({.sources = {"door"}, .home_assistant = "192.0.2.40", .changes = true}), "yard:ac* shed:ac* door:33");
  EXPECT_EQ(after({.sources = {"door"}, .sinks = {b}, .unset = {"home-assistant"}}), "yard:ac* shed:ac* door:b");
  EXPECT_EQ(after({.sinks = {b}}), "yard:ac*b shed:ac*b door:b");
}

TEST_F(SiteEdits, StoredScopesAndClassesStillOpen) {
  const std::string file = std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/incident-1/fleet.yaml";
  const auto cluster = [](const std::string& name) { return parse_cluster(cluster_yaml({}, site::kOwnNodeAddress), name); };
  const fleet::Fleet stored = fleet::parse_fleet(read_file(file, 100'000).value(), file, cluster).value();
  std::vector<std::string> routes;
  for (const fleet::FleetTask& task : stored.tasks)
    for (const auto& sink : task.answers) routes.push_back(task.name + " " + sink.target);
  EXPECT_THAT(routes, testing::ElementsAre("door all.jsonl", "pumps all.jsonl", "pumps http://127.0.0.1:7600/pumps"));
  EXPECT_THAT(stored.tasks.at(0).classes, testing::ElementsAre("person"));
}

TEST_F(SiteEdits, AStagedConfigurationFindsFilesOutsideTheFolder) {
  ASSERT_EQ(watch({.model = "net", .sources = {kDoor}}), "");
  write("labels.txt", "person");
  const auto edit = site::FolderEdit::begin(path("home")).value();
  ASSERT_TRUE(edit->write("models/net.yaml", "output: {labels: ../../labels.txt}"));
  const std::filesystem::path staged = edit->staged(path("home/models/net.yaml"));
  EXPECT_EQ(read_file(staged.parent_path() / "../../labels.txt", 100).value(), "person");
  EXPECT_EQ(edit->name_of(staged), "models/net.yaml");
  EXPECT_EQ(edit->with_final_paths({ErrorCode::kNotFound, staged}).message, path("home/models/net.yaml"));
  ASSERT_TRUE(edit->commit());
  EXPECT_EQ(read("../labels.txt"), "person");
}

}  // namespace
}  // namespace tideline::watch
