// Goal: folders of pictures train as they will be served. Method: small pictures of three colours made here; the real binaries.
#include <gmock/gmock.h>

#include "picture_training.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

TEST_F(TrainPictures, FoldersByClassTrainAndEvaluateAlike) {
  write("p.onnx", picture_model());
  write_photos("photos", 20, 1);
  write_photos("held", 10, 2);
  const std::string section = "{size: [8, 8], mean: [0.4, 0.4, 0.4], std: [0.2, 0.2, 0.2]}";
  const std::string file = write("job.yaml",
                                 "version: 1\nmodel: p.onnx\ndata: {train: images:photos, test: images:held,\n"
                                 "  input: " +
                                     section +
                                     "}\nworkers: 3\nstrategy: {name: fedavg, batch: 5}\n"
                                     "optimiser: {name: sgd, rate: 0.05}\nrounds: 6\nseed: 1\nstart: random\n");
  const Outcome trained = run("train " + file + " --out " + path("out") + " -o json");
  ASSERT_EQ(trained.exit_code, 0) << trained.err;
  EXPECT_GT(trained.json()["final"]["accuracy"].get<double>(), 0.9);
  // The engine that serves it, with the same section, agrees.
  write("model.yaml", "version: 1\ninput: " + section + "\n");
  const Outcome evaluated = run("evaluate " + path("out/trained.onnx") + " --data images:" + path("held") + " --config " +
                                path("model.yaml") + " -o json");
  ASSERT_EQ(evaluated.exit_code, 0) << evaluated.err;
  EXPECT_DOUBLE_EQ(evaluated.json()["accuracy"].get<double>(), trained.json()["final"]["accuracy"].get<double>());
  EXPECT_EQ(trained.json()["job"]["data"]["classes"], nlohmann::json::parse(R"(["blue","green","red"])"));
  // A damaged picture is named once and left out.
  write("photos/blue/3.jpg", "no picture");
  write("held/red/1.jpg", "");
  const Outcome damaged = run("train " + file + " --out " + path("out"));
  EXPECT_EQ(damaged.exit_code, 0) << damaged.err;
  EXPECT_THAT(damaged.err, HasSubstr("1 of 60 files was left out: 'blue/3.jpg'"));
  EXPECT_EQ(damaged.err.find("blue/3.jpg"), damaged.err.rfind("blue/3.jpg"));
  EXPECT_THAT(damaged.err, HasSubstr("the test data: 1 of 30 files was left out: 'red/1.jpg'"));
}

// Each site lacks a class, another one each; the test set lacks one too.
TEST_F(TrainPictures, SitesWithOtherFoldersLearnTheSameClasses) {
  write("p.onnx", picture_model());
  unsigned seed = 0;
  for (const char* site : {"site/0", "site/1", "site/2", "held"}) write_photos(site, 20, ++seed);
  for (const char* gone : {"site/0/blue", "site/1/green", "site/2/red", "held/blue"}) std::filesystem::remove_all(folder_ / gone);
  const auto job = [&](const std::string& more) {
    return write(
        "job.yaml",
        "version: 1\nmodel: p.onnx\ndata: {train: 'images:site/{worker}', test: images:held, input: {size: [8, 8], mean: "
        "[0.4, 0.4, 0.4], std: [0.2, 0.2, 0.2]}" +
            more +
            "}\nworkers: 3\nstrategy: {name: fedavg, batch: 5}\n"
            "optimiser: {name: sgd, rate: 0.05}\nrounds: 12\nseed: 1\nstart: random\n");
  };
  for (const auto& [more, classes] :
       {std::pair{"", R"(["blue","green","red"])"}, {", classes: [red, blue, green]", R"(["red","blue","green"])"}}) {
    const Outcome trained = run("train " + job(more) + " --out " + path("out") + " -o json");
    ASSERT_EQ(trained.exit_code, 0) << trained.err;
    EXPECT_GT(trained.json()["final"]["accuracy"].get<double>(), 0.9) << trained.err;
    EXPECT_EQ(trained.json()["job"]["data"]["classes"], nlohmann::json::parse(classes));
  }
  const Outcome unknown = run("train " + job(", classes: [red, green, grey]") + " --out " + path("out"));
  EXPECT_EQ(unknown.exit_code, 3);
  EXPECT_THAT(unknown.err, HasSubstr("'blue'"));
  std::filesystem::create_directories(folder_ / "site/1/grey");
  write("site/1/grey/1.jpg", "x");
  const Outcome many = run("train " + job("") + " --out " + path("out"));
  EXPECT_EQ(many.exit_code, 3);
  EXPECT_THAT(many.err, HasSubstr("has 3 classes, but there are 4 image folders: blue, green, grey, red"));
}

}  // namespace
}  // namespace tideline::e2e
