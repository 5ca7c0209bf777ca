// Goal: every output format that `init` reads gives the right boxes or classes in `init`, `profile`, `run` and `fleet up`,
// however many objects a frame has. Method: the real program and two real nodes, on models that encode known objects
// (format_models.h).
#include <ranges>
#include <set>
#include <sstream>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "command_line.h"
#include "core/tensor/npy.h"
#include "format_models.h"
#include "text_picture.h"

namespace tideline::e2e {
namespace {

using formats::Finds;
using formats::Format;
using formats::kObjects;
using formats::Takes;
using nlohmann::json;
using testing::ElementsAre;
using testing::HasSubstr;

constexpr int kPhotoSide = 2 * formats::kSide;

// Three stripes: a black one, and a white one for each object.
std::string striped_jpeg(int objects, int width = kPhotoSide, int height = kPhotoSide) {
  std::string pixels;
  for (int y = 0; y < height; ++y)
    for (int x = 0; x < width; ++x) pixels.append(3, x * 3 / width >= 1 && x * 3 / width <= objects ? '\xff' : '\0');
  return jpeg_of(pixels, width, height);
}

void expect_box(const json& box, const formats::Object& object, double across = 2, double down = 2) {
  EXPECT_EQ(box.at("class"), object.id) << box;
  EXPECT_NEAR(box.at("score").get<double>(), object.score, 0.01) << box;
  EXPECT_NEAR(box.at("x1").get<double>(), object.x1 * across, 0.5) << box;
  EXPECT_NEAR(box.at("y1").get<double>(), object.y1 * down, 0.5) << box;
  EXPECT_NEAR(box.at("x2").get<double>(), object.x2 * across, 0.5) << box;
  EXPECT_NEAR(box.at("y2").get<double>(), object.y2 * down, 0.5) << box;
}

// How many objects the result has; each must be the known one.
std::size_t objects_in(const json& answer, Finds finds) {
  if (finds == Finds::kClasses) {
    EXPECT_GT(answer.at("classes").at(0).at("score").get<double>(), 0.79) << answer;
    return answer.at("classes").at(0).at("class");
  }
  const json& boxes = answer.at("boxes");
  for (std::size_t k = 0; k < std::min(boxes.size(), kObjects.size()); ++k) {
    if (finds == Finds::kBoxes) {
      expect_box(boxes[k], kObjects.at(k));
      continue;
    }
    const json& corners = boxes[k].at("corners");
    EXPECT_NEAR((corners[0][0].get<double>() + corners[2][0].get<double>()) / 2, 2 * kObjects.at(k).cx(), 2) << boxes[k];
    EXPECT_NEAR((corners[0][1].get<double>() + corners[2][1].get<double>()) / 2, 2 * kObjects.at(k).cy(), 2) << boxes[k];
  }
  return boxes.size();
}

// An unknown error (null) is above every tolerance, so no planner takes the codec at that cut.
void expect_no_8_bit_class_ids(const json& profile, const Format& format) {
  if (format.finds != Finds::kBoxes) return;
  const json& fp16 = profile.at("codecs").at(0).at("max_rel_error");
  const json& int8c = profile.at("codecs").at(1).at("max_rel_error");
  EXPECT_TRUE(fp16.back().is_number());
  EXPECT_TRUE(int8c.back().is_null());
  if (format.name == "yolo26") {
    EXPECT_TRUE(int8c.at(int8c.size() - 2).is_null());
  }
}

class Formats : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    std::filesystem::create_directory(path("frames"));
    std::filesystem::create_directory(path("arrays"));
    for (int objects = 0; objects <= 2; ++objects) {
      write(fmt::format("frames/{}.jpg", objects), striped_jpeg(objects));
      const std::array<float, 3> row{0, objects > 0 ? 1.0F : 0.0F, objects > 1 ? 1.0F : 0.0F};
      const TensorSpec spec{"", DType::kFloat32, {1, 3}};
      write(fmt::format("arrays/{}.npy", objects), write_npy({&spec, std::as_bytes(std::span(row))}).value());
    }
    std::string site = "version: 2\nnodes:\n";
    for (const std::string tier : {"edge", "cloud"}) {
      const std::string address = fmt::format("127.0.0.1:{}", free_port());
      site += fmt::format("  - {{name: {0}, tier: {0}, address: \"{1}\"}}\n", tier, address);
      spawn(fmt::format("node --name {} --listen {} --store {}", tier, address, path("store-" + tier)), tier + ".log");
      ASSERT_TRUE(eventually([&] { return slurp(path(tier + ".log")).find(address) != std::string::npos; }));
    }
    write("site.yaml", site + "links:\n  - {from: edge, to: cloud, bandwidth: 1Gbit/s, rtt: 1ms}\nsource: edge\n");
  }
  void TearDown() override {
    for (const pid_t child : std::views::reverse(children_)) {
      ::kill(child, SIGKILL);
      ::waitpid(child, nullptr, 0);
    }
    CommandLine::TearDown();
  }

  void spawn(const std::string& arguments, const std::string& log) {
    const std::string command = fmt::format("exec '{}' {} >'{}' 2>&1", binary_, arguments, path(log));
    const pid_t child = ::fork();
    if (child == 0) {
      ::execl("/bin/sh", "sh", "-c", command.c_str(), nullptr);
      ::_exit(127);
    }
    ASSERT_GT(child, 0);
    children_.push_back(child);
  }

  // The complete lines of a file of events.
  std::vector<json> events_in(const std::string& file) const {
    std::vector<json> events;
    std::istringstream lines(slurp(path(file)));
    for (std::string line; std::getline(lines, line) && !lines.eof();) events.push_back(json::parse(line));
    return events;
  }

  static std::string inputs_of(const Format& format) { return format.takes == Takes::kArray ? "arrays" : "frames"; }

  // Leaves model.onnx, model.yaml and profile.json in the format's folder.
  void init_profile_and_run(const Format& format) {
    std::filesystem::create_directory(path(format.name));
    const std::string at = path(format.name) + "/";
    const std::string model = write(format.name + "/model.onnx", onnx_of(format));
    if (!format.config.empty()) write(format.name + "/config.json", format.config);
    // One object: a list of one row has the shape of a classifier's output.
    const bool has_photo = format.takes != Takes::kArray;
    const std::string photo = has_photo ? fmt::format("--input {} --picture {}found.jpg", path("frames/1.jpg"), at) : "";
    const Outcome init = run(fmt::format("init {} --out {}model.yaml {} -o json", model, at, photo));
    ASSERT_EQ(init.exit_code, 0) << init.err;
    if (has_photo) {
      EXPECT_EQ(objects_in(init.json().at("answer"), format.finds), 1U) << slurp(at + "model.yaml");
    }
    const std::string given = fmt::format("{} --config {}model.yaml --input {}", model, at, path(inputs_of(format)));
    const std::string sample = has_photo ? "/2.jpg" : "/2.npy";
    const Outcome profile =
        run(fmt::format("profile {}{} --time 50ms --codecs fp16,int8c --out {}profile.json", given, sample, at));
    ASSERT_EQ(profile.exit_code, 0) << profile.err;
    expect_no_8_bit_class_ids(json::parse(slurp(at + "profile.json")), format);
    // The model on one node and its output steps on the other.
    const std::size_t steps = format.finds == Finds::kClasses                              ? 1
                              : init.json().dump().find("boxes, nms") != std::string::npos ? 2
                                                                                           : 1;
    const std::size_t blocks = json::parse(slurp(at + "profile.json")).at("blocks").size();
    const Outcome ran =
        run(fmt::format("run {} --cluster {} --profile {}profile.json --cuts {} -n 3 --warmup 0 --answers {}run.jsonl", given,
                        path("site.yaml"), at, blocks - steps, at));
    ASSERT_EQ(ran.exit_code, 0) << ran.err;
    std::vector<std::size_t> counts;
    for (const json& event : events_in(format.name + "/run.jsonl"))
      counts.push_back(objects_in(event.at("answer"), format.finds));
    EXPECT_THAT(counts, ElementsAre(0, 1, 2));
  }

  std::vector<pid_t> children_;
};

TEST_F(Formats, EachGivesTheRightResultsInInitProfileRunAndFleet) {
  const std::vector<Format> all = formats::all_formats();
  std::string models, tasks;
  std::map<std::string, Finds> finds;
  for (const Format& format : all) {
    SCOPED_TRACE(format.name);
    init_profile_and_run(format);
    // The nodes measure these two themselves, with the default codecs.
    const bool is_measured = format.name == "yolo26" || format.name == "tensorflow";
    models += fmt::format("  - {{name: {0}, file: {0}/model.onnx, config: {0}/model.yaml, input: {1}{2}}}\n", format.name,
                          inputs_of(format), is_measured ? "" : fmt::format(", profiles: {}/profile.json", format.name));
    tasks += fmt::format("  - {{name: {0}, model: {0}, source: edge, rate: 2/s, deadline: 60s}}\n", format.name);
    finds[format.name] = format.finds;
  }
  ASSERT_FALSE(HasFailure());
  const std::string head = "version: 1\ncluster: site.yaml\nanswers: [{file: seen.jsonl}]\n";
  const std::string fleet = write("fleet.yaml", head + "models:\n" + models + "tasks:\n" + tasks);
  spawn("fleet up " + fleet + " --profile-time 0.3 --page off", "up.log");
  std::map<std::string, std::set<std::size_t>> seen;
  std::size_t checked = 0;
  const auto is_complete = [&] {
    // Polls at a fifth of the usual rate, which makes the limit five times as long: the fleet loads every model first.
    std::this_thread::sleep_for(std::chrono::milliseconds(40));
    const std::vector<json> events = events_in("seen.jsonl");
    for (; checked < events.size(); ++checked) {
      const std::string task = events[checked].at("task");
      SCOPED_TRACE(task);
      seen[task].insert(objects_in(events[checked].at("answer"), finds.at(task)));
    }
    return HasFailure() ||
           std::all_of(all.begin(), all.end(), [&](const Format& format) { return seen[format.name].size() >= 3; });
  };
  ASSERT_TRUE(eventually(is_complete)) << slurp(path("up.log"));
  for (const Format& format : all) EXPECT_THAT(seen[format.name], ElementsAre(0, 1, 2)) << format.name;
}

// DETR's boxes are shares of what it sees, and its makers pad nothing.
TEST_F(Formats, RelativeBoxesFollowTheFrameAndAnEditedSize) {
  const std::vector<Format> all = formats::all_formats();
  const Format& detr = *std::find_if(all.begin(), all.end(), [](const Format& each) { return each.name == "hub-softmax"; });
  std::vector<test::Fixed> outputs;
  for (const formats::Output& output : detr.outputs) outputs.push_back({output.name, output.shape, output.values(1)});
  const std::string model = write("model.onnx", test::answering(outputs, {1, 3, -1, -1}).SerializeAsString());
  write("config.json", detr.config);
  write("preprocessor_config.json",
        R"({"size": {"shortest_edge": 80, "longest_edge": 133}, "image_mean": 0.5, "image_std": 0.5})");
  const Outcome init = run(fmt::format("init {} --input {} --picture {} -o json", model,
                                       write("wide.jpg", striped_jpeg(1, 384, 192)), path("found.jpg")));
  ASSERT_EQ(init.exit_code, 0) << init.err;
  expect_box(init.json().at("answer").at("boxes").at(0), kObjects[0], 4, 2);
  const std::string upright = write("upright.jpg", striped_jpeg(1, 96, 288));
  const auto run_with = [&](const std::string& yaml) {
    std::filesystem::remove(path("run.jsonl"));
    return run(fmt::format("run {} --config {} --cluster {} --input {} --cuts 0 -n 1 --warmup 0 --answers {}", model,
                           write("edited.yaml", yaml), path("site.yaml"), upright, path("run.jsonl")));
  };
  const std::string written = slurp(path("model.yaml"));
  const std::string size = "{shortest: 80, multiple: 1, longest: 133}";
  ASSERT_THAT(written, HasSubstr(size));
  std::string edited = written;
  edited.replace(edited.find(size), size.size(), "[160, 128]");
  for (const std::string& yaml : {written, edited}) {
    const Outcome outcome = run_with(yaml);
    ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
    expect_box(events_in("run.jsonl").at(0).at("answer").at("boxes").at(0), kObjects[0], 1, 3);
  }
  edited.insert(edited.find("relative: true"), "size: [80, 80], ");
  const Outcome refused = run_with(edited);
  EXPECT_EQ(refused.exit_code, 3);
  EXPECT_THAT(refused.err, HasSubstr("differs from input.size [160, 128]"));
}

}  // namespace
}  // namespace tideline::e2e
